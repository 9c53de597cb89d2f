// Fills a map that is allocated in advance, so that its pages are first touched in scattered order.
package main

import "fmt"

const entries = 2_000_000

func main() {
	table := make(map[uint64][14]uint64, entries)
	for key := range uint64(entries) {
		table[key] = [14]uint64{key}
	}
	var sum uint64
	for key := range uint64(entries) {
		sum += table[key][0]
	}
	fmt.Println(sum)
}
