// Package prefetch tells the processor of memory that is about to be used, so that it fetches many
// cache lines at once instead of waiting for one after the other.
//
// Unlike a load, a prefetch waits for nothing, takes part in no data race, and may be of any address. On
// other processors than amd64 and arm64 it does nothing.
package prefetch

import "unsafe"

// LineBytes is the length of a cache line.
const LineBytes = 64

// Read fetches n bytes from p on.
func Read[T any](p *T, n int) { read(address(p), uintptr(n)) }

// Write fetches n bytes from p on, and takes them away from the caches of other cores.
func Write[T any](p *T, n int) { write(address(p), uintptr(n)) }

func address[T any](p *T) uintptr {
	return uintptr(unsafe.Pointer(p)) //nolint:gosec // it never becomes a pointer again
}
