// Package sale is the processing unit that spacegrid bench scale measures: a method that takes one of an item from
// the stock, computes, and writes an order. The keys have no hash tags, so the two entries are usually in different
// partitions.
//
// The package uses only the public API, so that a copy of its directory builds in the tree of another release.
package sale
