// Package eviction measures a cache on three real members beside Valkey, and what large writes cost small ones. Its tests
// run with make eviction and make large-values. They fail on errors, on an exceeded limit and on a low hit rate, and only
// print times.
package eviction
