// Package collector sets Go's garbage collector up for a process that is a member.
package collector

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/pbnjay/memory"

	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// Available returns the memory limit of the process's control group, or the memory of the machine if that is less or
// there is no limit. It returns 0 if neither is known.
func Available(log *slog.Logger) int64 {
	return available(memlimit.FromCgroup, memory.TotalMemory(), log)
}

func available(container memlimit.Provider, machine uint64, log *slog.Logger) int64 {
	switch bytes, err := container(); {
	case err == nil && (machine == 0 || bytes < machine):
		log.Info("memory limit taken from the container", "container_bytes", bytes)
		return int64(min(bytes, math.MaxInt64))
	case err == nil, errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup), errors.Is(err, memlimit.ErrCgroupsNotSupported):
	default:
		log.Info("no memory limit could be read: set --max-memory if this is a container with one", "err", err)
	}
	return int64(machine)
}

// Tune sets the collector's soft limit for a process that may take so many bytes, of which offHeap are not Go's, unless
// GOMEMLIMIT or the program has set one: Go itself heeds a container's processors, but not its memory. Unless GOGC is
// set, it also paces the collector until ctx ends. It does not block.
func Tune(ctx context.Context, bytes, offHeap int64) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(mostPercent)
		go adjustGC(ctx, bytes)
	}
	if limit(bytes, offHeap); bytes > 0 && offHeap > 0 {
		go trimAllocator(ctx)
	}
}

func limit(bytes, offHeap int64) {
	if bytes > 0 && os.Getenv("GOMEMLIMIT") == "" && debug.SetMemoryLimit(-1) == math.MaxInt64 {
		debug.SetMemoryLimit(bytes/100*budget.CollectorPercent - offHeap)
	}
}
