//go:build cgo && linux

package collector

/*
#include <stdlib.h>
#ifdef __GLIBC__
#include <malloc.h>
static void trim(void) { malloc_trim(0); }
#else
static void trim(void) {}
#endif
*/
import "C"

import (
	"context"
	"time"
)

const trimEvery = time.Second

// trimAllocator returns the free pages of the C allocator to the kernel until ctx ends. glibc keeps freed blocks in an
// arena for each thread, and Pebble allocates on any thread, so they would add up to far more than Pebble uses.
func trimAllocator(ctx context.Context) {
	tick := time.NewTicker(trimEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			C.trim()
		}
	}
}
