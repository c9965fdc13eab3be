//go:build !cgo || !linux

package collector

import "context"

func trimAllocator(context.Context) {}
