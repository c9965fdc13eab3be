//go:build proof

package sim

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// stalled is a member that is alone, and the ways in which others may learn what it has.
type stalled struct {
	*world
	inside, outside *grid.Grid
	sunk            atomic.Int64 // changes that a sink has got
}

// secret is what must not be known before the disk has it.
var secret = job{ID: "secret", Kind: "secret"}

func newStalled(t *testing.T) *stalled {
	s := &stalled{world: newWorld(t, Options{Members: 1, Copies: 1, Partitions: 4, Disk: true, Alone: true})}
	s.sinks = map[string]grid.SinkKind{"count": grid.SinkFunc(func(_ context.Context, b *datapump.Batch) error {
		for _, section := range b.Sections {
			for _, c := range section.Changes {
				if string(c.Key) == secret.ID {
					s.sunk.Add(1)
				}
			}
		}
		return nil
	})}
	s.form()
	s.inside, s.outside = s.members[0].life.g, s.client(0)
	s.must(s.inside.AddSink(t.Context(), grid.SinkDefinition{Name: "count", Kind: "count", Required: true}))
	s.must(s.inside.Handle("jobs", "tell", teller{}))
	return s
}

func (s *stalled) close() {
	s.must(s.outside.Close())
	s.end()
}

func (s *stalled) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// applied returns how many changes the partitions have, on disk or not.
func (s *stalled) applied() (changes int) {
	var partitions []struct {
		Seq int `json:"seq"`
	}
	b, err := s.inside.Node().Inspect(s.t.Context(), "partitions")
	s.must(errors.Join(err, json.Unmarshal(b, &partitions)))
	for _, p := range partitions {
		changes += p.Seq
	}
	return changes
}

// ahead stalls the disk and begins a change. It returns when a partition has that. finish lets the
// disk go on and waits for the change to return.
func (s *stalled) ahead(change func() error) (finish func()) {
	before := s.applied()
	resume := s.members[0].life.syncs.stall()
	returned := make(chan error, 1)
	go func() { returned <- change() }()
	time.Sleep(time.Millisecond)
	if s.applied() == before {
		s.t.Error("the change was not applied ahead of the disk")
	}
	return func() {
		if len(returned) > 0 {
			s.t.Error("the change has returned before the disk has it")
		}
		resume()
		if err := <-returned; err != nil {
			s.t.Error(err)
		}
	}
}

// teller is a handler that says whether the secret is there, and needs no log for it: it refuses.
type teller struct{}

func (teller) Serve(_ context.Context, tx *grid.Txn, _ []byte) ([]byte, error) {
	if _, err := grid.ReadIn[job](tx, "jobs", secret.ID); err != nil {
		return nil, errors.New("absent")
	}
	return nil, errors.New("present")
}

// looks returns the ways in which a client can ask whether the secret is there.
func (s *stalled) looks(g *grid.Grid) map[string]func(context.Context) (bool, error) {
	jobs, kind := open[job](s.world, g, "jobs"), grid.Template{"kind": secret.Kind}
	there := func(_ any, err error) (bool, error) {
		if errors.Is(err, grid.ErrNotFound) {
			return false, nil
		}
		return true, err
	}
	query := func(o grid.QueryOptions) func(context.Context) (bool, error) {
		return func(ctx context.Context) (bool, error) {
			for _, err := range jobs.QueryWith(ctx, kind, o) {
				return true, err
			}
			return false, nil
		}
	}
	return map[string]func(context.Context) (bool, error){
		"read":        func(ctx context.Context) (bool, error) { return there(jobs.Read(ctx, secret.ID)) },
		"local read":  func(ctx context.Context) (bool, error) { return there(jobs.ReadLocal(ctx, secret.ID)) },
		"match":       func(ctx context.Context) (bool, error) { return there(jobs.ReadMatch(ctx, kind, grid.ReadOptions{})) },
		"query":       query(grid.QueryOptions{}),
		"local query": query(grid.QueryOptions{Local: true}),
		"batch": func(ctx context.Context) (bool, error) {
			b := g.NewBatch()
			at := b.Get(jobs.Definition().ID, []byte(secret.ID))
			if err := g.Run(ctx, b); err != nil {
				return false, err
			}
			return there(b.Result(at))
		},
		"count": func(ctx context.Context) (bool, error) {
			n, err := jobs.Count(ctx, kind)
			return n > 0, err
		},
		"count of all": func(ctx context.Context) (bool, error) {
			n, err := g.CountAll(ctx, jobs.Definition().ID)
			return n > 0, err
		},
		"page": func(ctx context.Context) (bool, error) {
			for from := (grid.Bookmark{}); ; {
				entries, next, done, err := g.Page(ctx, jobs.Definition().ID, from, 10)
				if from = next; len(entries) > 0 || done || err != nil {
					return len(entries) > 0, err
				}
			}
		},
		"transaction": func(ctx context.Context) (bool, error) {
			return there(nil, g.Transact(ctx, func(tx *grid.Tx) error {
				_, err := jobs.In(tx).Read(secret.ID)
				return err
			}))
		},
		"handler": func(ctx context.Context) (bool, error) {
			_, err := g.Call(ctx, "jobs", "tell", []byte(secret.ID), nil)
			if refusal, ok := errors.AsType[*grid.HandlerError](err); ok {
				return refusal.Message == "present", nil
			}
			return false, err
		},
		"snapshot of a watch": func(ctx context.Context) (bool, error) {
			w, err := g.Watch(ctx, "jobs", grid.WatchOptions{})
			if err != nil {
				return false, err
			}
			for e, err := range w.Events(ctx) {
				if err != nil || e.Kind == grid.Snapshot || e.Kind == grid.SnapshotEnd {
					return e.Kind == grid.Snapshot, err
				}
			}
			return false, ctx.Err()
		},
	}
}

// However a client asks, it does not learn of a write or a removal that the disk does not have.
func TestNobodyReadsWhatTheDiskLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newStalled(t), t.Context()
		defer s.close()
		jobs := open[job](s.world, s.inside, "jobs")
		changes := []func() error{
			func() error { _, err := jobs.Delete(ctx, secret.ID); return err },
			func() error { _, err := jobs.Write(ctx, secret); return err },
		}
		s.must(errors.Join(changes[1](), changes[0]())) // the partition learns of the space
		for where, g := range map[string]*grid.Grid{"inside": s.inside, "outside": s.outside} {
			for name, look := range s.looks(g) {
				for _, entries := range []int{1, 0} {
					time.Sleep(time.Second)
					finish := s.ahead(changes[entries])
					var early atomic.Bool
					var looking sync.WaitGroup
					early.Store(true)
					looking.Go(func() {
						ctx, cancel := context.WithTimeout(ctx, time.Second)
						defer cancel()
						there, err := look(ctx)
						if knows := there == (entries == 1); err != nil || knows == early.Load() {
							t.Errorf("%s from %s, %d entries: there %v, before the disk has it %v: %v", name, where, entries, there, early.Load(), err)
						}
					})
					time.Sleep(2 * pollTime)
					early.Store(false)
					finish()
					looking.Wait()
				}
			}
		}
	})
}

// Watchers, sinks and takes that wait hear of a write when the disk has it, and no sooner.
func TestNobodyHearsWhatTheDiskLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newStalled(t), t.Context()
		defer s.close()
		jobs := open[job](s.world, s.inside, "jobs")
		var watched, taken atomic.Int64
		var hearing sync.WaitGroup
		w, err := s.outside.Watch(ctx, "jobs", grid.WatchOptions{Now: true})
		s.must(err)
		hearing.Go(func() {
			for e, err := range w.Events(ctx) {
				if err != nil || string(e.Entry.Key) == secret.ID {
					watched.Add(1)
					return
				}
			}
		})
		hearing.Go(func() {
			if _, err := jobs.Take(ctx, secret.ID, grid.Wait(time.Minute)); err != nil {
				t.Error(err)
			}
			taken.Add(1)
		})

		// When the disk has finished the first write, the second is applied and not on it.
		time.Sleep(time.Second)
		first := s.ahead(func() error { _, err := jobs.Write(ctx, job{ID: "{secret}before"}); return err })
		finish := s.ahead(func() error { _, err := jobs.Write(ctx, secret); return err })
		first()
		time.Sleep(time.Second)
		if watched.Load()+taken.Load()+s.sunk.Load() != 0 {
			t.Errorf("before the disk has it, a watcher has heard %d, a take %d, a sink %d", watched.Load(), taken.Load(), s.sunk.Load())
		}
		finish()
		hearing.Wait()
		s.eventually("the sink has the write and the take", func() bool { return s.sunk.Load() == 2 })
	})
}

// A caller who gives up while the disk hangs is told that the outcome is unknown. Its batch, run
// again, learns the outcome and does nothing twice.
func TestAWriteThatTheDiskLacksIsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStalled(t)
		defer s.close()
		def, err := s.inside.CreateSpace(t.Context(), space.Definition{Name: "bytes"})
		s.must(err)
		_, err = s.inside.Count(t.Context(), "bytes", nil) // the partitions learn of the space
		s.must(err)
		time.Sleep(time.Second)
		resume := s.members[0].life.syncs.stall()
		defer resume()
		write, read := s.inside.NewBatch(), s.inside.NewBatch()
		write.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: []byte("k"), Value: []byte("v"), Kind: space.KindBytes})
		read.Get(def.ID, []byte("k"))
		outcome := func(b *grid.Batch) (space.Result, error) {
			ctx, cancel := context.WithTimeout(t.Context(), pollTime)
			defer cancel()
			s.must(s.inside.Run(ctx, b))
			return b.Result(0)
		}
		if _, err := outcome(write); !errors.Is(err, grid.ErrIndeterminate) {
			t.Errorf("the write: %v", err)
		}
		if _, err := outcome(read); !errors.Is(err, grid.ErrUnavailable) || errors.Is(err, grid.ErrIndeterminate) {
			t.Errorf("the read: %v", err)
		}
		resume()
		written, err := outcome(write)
		s.must(err)
		read.Reset()
		read.Get(def.ID, []byte("k"))
		if found, err := outcome(read); err != nil || found.Version != written.Version {
			t.Errorf("version %d was written, and %d is found: %v", written.Version, found.Version, err)
		}
	})
}
