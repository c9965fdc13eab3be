package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/writer"
)

// pumped is the data pump with a sink behind it.
type pumped struct {
	grid *pumpGrid
	pump *datapump.Pump
	made atomic.Int64 // changes, by whoever writes
	// window is how many of them may wait to become durable.
	window int64
	// durable counts them; moved has one slot, for whoever waits for it.
	durable atomic.Int64
	moved   chan struct{}
	others  []int // processes of the sink
	end     func() error
}

// pumpInto starts a pump, as a member does, over all partitions of the run. end
// closes its sink and removes what it wrote.
func pumpInto(ctx context.Context, run *pumpRun, cfg datapump.Config, pids []int, end func() error) (*pumped, error) {
	p := &pumped{grid: run.grid, window: pumpWindow, moved: make(chan struct{}, 1), others: pids, end: end}
	cfg.Name, cfg.OnDurable = "bench", p.reached
	var err error
	p.pump, err = datapump.Open(cfg)
	if err != nil {
		return nil, errors.Join(err, end())
	}
	for id := range space.PartitionID(pumpPartitions) {
		p.made.Add(int64(run.grid.partitions[id].Changelog().Last())) // which defines the space
		if err := p.pump.Add(id, run.grid.source(id)); err != nil {
			return nil, errors.Join(err, p.close())
		}
	}
	// The definitions are durable before anything is counted: a run that is short on a
	// slow machine would consist of them.
	if err := p.pump.Flush(ctx); err != nil {
		return nil, errors.Join(err, p.close())
	}
	if run.backlog > 0 {
		p.window = math.MaxInt64
		if err := p.pump.Pause(ctx); err != nil {
			return nil, errors.Join(err, p.close())
		}
	}
	return p, nil
}

// reached is called by the pump's goroutine alone.
func (p *pumped) reached(w datapump.Watermark) {
	before := p.grid.durable[w.Partition].Swap(uint64(w.Seq))
	p.durable.Add(int64(uint64(w.Seq) - before))
	p.tell()
}

func (p *pumped) tell() {
	select {
	case p.moved <- struct{}{}:
	default:
	}
}

func (p *pumped) entrance() entrance { return p }

func (p *pumped) put(ctx context.Context, id space.PartitionID, _ *Op) error {
	p.pump.Notify(id)
	p.made.Add(1)
	waited := false
	for p.made.Load()-p.durable.Load() >= p.window {
		waited = true
		select {
		case <-p.moved:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if waited {
		p.tell() // others wait for the same
	}
	return nil
}

func (p *pumped) done() delivered {
	s := p.pump.Status()
	d := delivered{rows: int64(s.Stats.Written), batches: int64(s.Stats.Batches)}
	for i := range s.Partitions {
		d.changes += int64(s.Partitions[i].Watermark)
	}
	return d
}

func (p *pumped) lag() time.Duration {
	var most time.Duration
	for _, s := range p.pump.Status().Partitions {
		most = max(most, s.Lag)
	}
	return most
}

func (p *pumped) flush(ctx context.Context) error {
	p.pump.Resume() // if it waits for a backlog
	return p.pump.Flush(ctx)
}

func (p *pumped) pids() []int  { return p.others }
func (p *pumped) close() error { return errors.Join(p.pump.Close(), p.end()) }

// pumpIntoStore feeds a store as a member has it.
func pumpIntoStore(parent string) func(context.Context, *pumpRun) (outlet, error) {
	return func(ctx context.Context, run *pumpRun) (outlet, error) {
		dir, err := os.MkdirTemp(parent, "spacegrid-bench-pump-")
		if err != nil {
			return nil, fmt.Errorf("bench: %w", err)
		}
		s, err := store.Open(store.Config{Dir: dir, Partitions: pumpPartitions, OnFatal: run.fail})
		if err != nil {
			return nil, errors.Join(err, os.RemoveAll(dir))
		}
		cfg := datapump.Config{Sink: writer.New(s, nil), Linger: writer.Linger}
		return pumpInto(ctx, run, cfg, nil, func() error { return errors.Join(s.Close(), os.RemoveAll(dir)) })
	}
}

// rowPrefix and rowHeader are what the store adds to a key and to a value: plain
// rows are as long as its own.
const (
	rowPrefix = 8
	rowHeader = 10
)

// writeToPebble writes the changes plainly into a Pebble with the store's options,
// each batch synced.
func writeToPebble(parent string) func(context.Context, *pumpRun) (outlet, error) {
	return func(_ context.Context, run *pumpRun) (outlet, error) {
		dir, err := os.MkdirTemp(parent, "spacegrid-bench-pebble-")
		if err != nil {
			return nil, fmt.Errorf("bench: %w", err)
		}
		db, err := openPebble(dir, false)
		if err != nil {
			return nil, errors.Join(err, os.RemoveAll(dir))
		}
		key, value := make([]byte, rowPrefix), make([]byte, rowHeader)
		write := func(_ context.Context, rows []plainRow) error {
			batch := db.NewBatch()
			for i := range rows {
				binary.BigEndian.PutUint16(key[1:], uint16(rows[i].partition))
				key = append(key[:rowPrefix], rows[i].key...)
				value = append(value[:rowHeader], rows[i].value...)
				if err := batch.Set(key, value, nil); err != nil {
					return err
				}
			}
			return errors.Join(batch.Commit(pebble.Sync), batch.Close())
		}
		return writePlainly(run, run.batch, write, nil, func() error { return errors.Join(db.Close(), os.RemoveAll(dir)) }), nil
	}
}

// openPebble opens a Pebble as the store does, without the store.
func openPebble(dir string, readOnly bool) (*pebble.DB, error) {
	o := store.PebbleOptions()
	o.FormatMajorVersion, o.Logger, o.ReadOnly = pebble.FormatNewest, pebbleLog{}, readOnly
	o.Cache = pebble.NewCache(store.DefaultCacheBytes)
	defer o.Cache.Unref() // the database has its own hold on it
	db, err := pebble.Open(dir, o)
	if err != nil {
		return nil, fmt.Errorf("bench: %w", err)
	}
	return db, nil
}

// pebbleLog discards what Pebble tells. After a failure of the disk Pebble cannot
// go on, and neither can the run.
type pebbleLog struct{}

func (pebbleLog) Infof(string, ...any)         {}
func (pebbleLog) Errorf(string, ...any)        {}
func (pebbleLog) Fatalf(f string, args ...any) { panic(fmt.Sprintf("bench: pebble: "+f, args...)) }
