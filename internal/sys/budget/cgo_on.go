//go:build cgo

package budget

// usesCgo says that Pebble allocates its memtables and caches with malloc.
const usesCgo = true
