// Keeps 350 MiB of strings in a Map, and reads its entries out of order.
const ENTRIES = 350000;
const cache = new Map();
const buffer = Buffer.alloc(1000, "x");
for (let key = 0; key < ENTRIES; key++) {
  cache.set(key, buffer.toString("latin1"));
}
let sum = 0;
for (let read = 0; read < ENTRIES; read++) {
  sum += cache.get((read * 7919) % ENTRIES).charCodeAt(500);
}
console.log(sum);
