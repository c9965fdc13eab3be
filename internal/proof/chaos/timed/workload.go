package timed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// Space is the space of the workload's entries.
const Space = "timed"

const (
	// A drawn duration is at most brief or at most long, with equal chances. So some end during a test, and others outlast it.
	brief = 20 * time.Second
	long  = time.Hour
	// largeBytes is the size of the largest value. A run of ten minutes then fits into the least memory of a restore.
	largeBytes = 128 << 10
)

// kind is what an item is.
type kind string

const (
	lease kind = "lease"
	lock  kind = "lock"
	claim kind = "claim"
	delay kind = "delay"
	large kind = "large"
)

// Kinds is the number of steps after which there is an item of each kind.
const Kinds = 5

type entry struct {
	ID  string `grid:"id,key"`
	Pad string `grid:"pad"`
}

// item is what the client knows of one step.
type item struct {
	name                string
	kind                kind
	lasts               time.Duration
	bytes               int
	begun, acknowledged time.Time // acknowledged is zero after an error
}

// Workload makes items, and keeps their record. One goroutine uses it at a time.
type Workload struct {
	// LongClaims keeps claims and delays from ending during a test. An end at two sites is a conflict for a recovery.
	LongClaims bool

	draw   *rand.Rand
	prefix string
	items  []item
}

// New returns a workload whose keys and locks have the seed in their names.
func New(seed uint64) *Workload {
	return &Workload{draw: rand.New(rand.NewPCG(seed, 0)), prefix: fmt.Sprint("t", seed, "-")}
}

// Step makes one item. After an error its outcome is unknown, and it is not judged.
func (w *Workload) Step(ctx context.Context, g *grid.Grid) error {
	x := item{kind: [Kinds]kind{lease, lock, claim, delay, large}[len(w.items)%Kinds], begun: time.Now()}
	x.name, x.lasts = fmt.Sprint(w.prefix, x.kind, len(w.items)), long/2+time.Duration(w.draw.Int64N(int64(long/2)))
	if w.draw.IntN(2) == 0 && (!w.LongClaims || x.kind == lease || x.kind == lock) {
		x.lasts = time.Second + time.Duration(w.draw.Int64N(int64(brief-time.Second)))
	}
	if x.kind == large {
		x.bytes = 1 + w.draw.IntN(largeBytes)
	}
	err := x.create(ctx, g)
	if err == nil {
		x.acknowledged = time.Now()
	}
	w.items = append(w.items, x)
	return err
}

func (x *item) create(ctx context.Context, g *grid.Grid) error {
	if x.kind == lock {
		_, err := g.Lock(ctx, x.name, grid.LockOptions{Lease: x.lasts, Manual: true})
		return err
	}
	entries, err := grid.OpenSpace[entry](ctx, g, Space)
	if err != nil {
		return err
	}
	var options []grid.WriteOption
	if x.kind == lease {
		options = append(options, grid.WithLease(x.lasts))
	}
	if _, err := entries.Write(ctx, entry{x.name, strings.Repeat("x", x.bytes)}, options...); err != nil || x.kind == lease || x.kind == large {
		return err
	}
	held, err := entries.Claim(ctx, x.name, grid.ClaimOptions{Lease: long})
	switch {
	case err != nil:
		return err
	case x.kind == claim:
		return held.Extend(ctx, x.lasts)
	}
	return held.Nack(ctx, grid.NackOptions{Delay: x.lasts})
}
