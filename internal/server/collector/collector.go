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
)

const (
	// limitPercent is the share of a container's memory that Go is to stay within. The rest
	// is for what Go does not count: the program's code, and the kernel's buffers.
	limitPercent = 90
)

// Tune takes the collector's soft memory limit from the process's control group, unless
// GOMEMLIMIT or the program has set one: Go itself heeds a container's processors, but not its
// memory. Unless GOGC is set, it also paces the collector until ctx ends. It does not block.
func Tune(ctx context.Context, log *slog.Logger) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(mostPercent)
		go adjustGC(ctx)
	}
	limit(memlimit.FromCgroup, log)
}

func limit(container memlimit.Provider, log *slog.Logger) {
	if os.Getenv("GOMEMLIMIT") != "" || debug.SetMemoryLimit(-1) != math.MaxInt64 {
		return
	}
	switch bytes, err := container(); {
	case err == nil:
		soft := int64(min(bytes, math.MaxInt64)) / 100 * limitPercent
		debug.SetMemoryLimit(soft)
		log.Info("memory limit taken from the container", "container_bytes", bytes, "limit_bytes", soft)
	case errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup), errors.Is(err, memlimit.ErrCgroupsNotSupported):
	default:
		log.Info("no memory limit could be read: set GOMEMLIMIT if this is a container with one", "err", err)
	}
}
