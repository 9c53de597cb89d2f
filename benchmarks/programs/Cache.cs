// Keeps 200 MiB in a Dictionary, and reads its entries out of order.
const int entries = 200_000;
var cache = new System.Collections.Generic.Dictionary<int, byte[]>();
for (var key = 0; key < entries; key++)
{
    cache[key] = new byte[1000];
    cache[key][500] = 1;
}
var sum = 0;
for (long read = 0; read < entries; read++)
{
    sum += cache[(int)(read * 7919 % entries)][500];
}
System.Console.WriteLine(sum);
