package bench

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/internal/status/profile"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// profilePatience is how long a profile may take beyond its sampling.
const profilePatience = 30 * time.Second

// saleProfiler saves the profiles of one run, which it gets from the HTTP ports. Without a directory it does nothing.
type saleProfiler struct {
	dir, prefix string
	processes   []*saleProcess
}

// saveAllocations saves the allocations of every process so far.
func (s saleProfiler) saveAllocations(ctx context.Context, suffix string) error {
	return s.save(ctx, suffix, profile.Request{Kind: profile.Heap})
}

// saveCPU waits for the warm-up of a load that begins now, and samples the whole seconds of its duration.
func (s saleProfiler) saveCPU(ctx context.Context, l Load) error {
	if s.dir == "" || l.Warmup > 0 && !backoff.Pause(ctx, l.Warmup) {
		return nil
	}
	return s.save(ctx, "cpu", profile.Request{Kind: profile.CPU, Seconds: min(max(int(l.Duration/time.Second), 1), profile.MaxSeconds)})
}

// save takes a profile of all processes at once.
func (s saleProfiler) save(ctx context.Context, suffix string, q profile.Request) error {
	if s.dir == "" {
		return nil
	}
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return fmt.Errorf("bench: a folder for the profiles: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, q.Duration()+profilePatience)
	defer cancel()
	var saving errgroup.Group
	for _, p := range s.processes {
		saving.Go(func() error {
			var b bytes.Buffer
			if err := p.get(ctx, fmt.Sprintf("/v1/profiles/%s?seconds=%d", q.Kind, q.Seconds), &b); err != nil {
				return fmt.Errorf("bench: take a profile: %w", err)
			}
			return os.WriteFile(filepath.Join(s.dir, fmt.Sprintf("%s.%s.%s.pprof", s.prefix, p.Name(), suffix)), b.Bytes(), 0o600)
		})
	}
	return saving.Wait()
}
