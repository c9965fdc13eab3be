package integration_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const copiedKey = "{t}key"

type copiedNote struct {
	ID   string `grid:"id,key"`
	Text string `grid:"text"`
}

// scribble overwrites the keys and values of entries.
func scribble(entries ...grid.Entry) {
	for _, e := range entries {
		copy(e.Key, bytes.Repeat([]byte{'X'}, len(e.Key)))
		copy(e.Value, bytes.Repeat([]byte{'X'}, len(e.Value)))
	}
}

// scribbleOne is scribble for the results of a call, and returns its error.
func scribbleOne(e grid.Entry, err error) error {
	scribble(e)
	return err
}

func scribbleAll(entries []grid.Entry, err error) error {
	scribble(entries...)
	return err
}

type serveFunc func(tx *grid.Txn) ([]byte, error)

func (f serveFunc) Serve(_ context.Context, tx *grid.Txn, _ []byte) ([]byte, error) { return f(tx) }

// openNotes returns a space with one entry.
func openNotes(t *testing.T, g *grid.Grid) *grid.Space[copiedNote] {
	t.Helper()
	notes, err := grid.OpenSpace[copiedNote](t.Context(), g, "notes")
	must(t, err)
	must(t, second(notes.Write(t.Context(), copiedNote{copiedKey, "text"})))
	return notes
}

// What a transaction returns is the caller's: changing it reaches neither the replica nor what
// the transaction commits.
func TestEntriesOfATransactionAreCopies(t *testing.T) {
	key, errRefused := []byte(copiedKey), errors.New("refused")
	for name, use := range map[string]func(tx *grid.Tx) error{
		"Read":   func(tx *grid.Tx) error { return scribbleOne(tx.Read("notes", key)) },
		"Query":  func(tx *grid.Tx) error { return scribbleAll(tx.Query("notes", nil)) },
		"First":  func(tx *grid.Tx) error { return scribbleOne(tx.First("notes", nil)) },
		"Take":   func(tx *grid.Tx) error { return errors.Join(scribbleOne(tx.Take("notes", key)), errRefused) },
		"Change": func(tx *grid.Tx) error { return scribbleOne(tx.Change("notes", key, grid.Set("text", "text"))) },
	} {
		t.Run(name, func(t *testing.T) {
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				ctx, g := t.Context(), c.Member(0)
				notes := openNotes(t, g)
				must(t, g.Handle("unit", "use", serveFunc(func(tx *grid.Txn) ([]byte, error) { return nil, use(tx.Tx) })))
				for _, run := range []func() error{
					func() error { return second(g.Call(ctx, "unit", "use", key, nil)) },
					func() error { return g.Transact(ctx, use) },
				} {
					if err := run(); err != nil && err.Error() != errRefused.Error() {
						t.Error(err)
					}
					if note, err := notes.Read(ctx, copiedKey); note.Text != "text" || err != nil {
						t.Fatal(note, err)
					}
				}
			})
		})
	}
}

// The response of a call does not alias the partition's deduplication record.
func TestAResponseIsACopy(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(c.Leader(copiedKey))
		must(t, g.Handle("unit", "say", serveFunc(func(*grid.Txn) ([]byte, error) { return []byte("response"), nil })))
		response, err := g.Call(ctx, "unit", "say", []byte(copiedKey), nil)
		must(t, scribbleOne(grid.Entry{Value: response}, err))
		replicasAgree(t, c)
	})
}

// replicasAgree compares the replicas that the leader of copiedKey leads.
func replicasAgree(t *testing.T, c *gridtest.Cluster) {
	t.Helper()
	leader := c.Leader(copiedKey)
	report, err := c.Member(leader).Inspect(t.Context(), grid.MemberID(c.Name(leader)), "verify")
	if err != nil || bytes.Contains(report, []byte("differ")) || bytes.Contains(report, []byte("mended")) || !bytes.Contains(report, []byte("equal")) {
		t.Errorf("%v: %s", err, report)
	}
}

// No entry that an embedded member returns aliases the replica's memory: neither a record nor a
// deduplication record.
func TestEntriesOfAMemberAreCopies(t *testing.T) {
	key, same := []byte(copiedKey), grid.Set("text", "text")
	inBatch := func(ctx context.Context, g *grid.Grid, b *grid.Batch, id space.ID) error {
		at := b.Get(id, key)
		err := g.Run(ctx, b)
		e, failed := b.Entry(at)
		r, _ := b.Result(at)
		for _, e := range append(r.Entries, e) {
			scribble(grid.Entry{Key: e.Key, Value: e.Value})
		}
		return errors.Join(err, failed)
	}
	uses := map[string]func(ctx context.Context, g *grid.Grid, id space.ID) error{
		"batch": func(ctx context.Context, g *grid.Grid, id space.ID) error { return inBatch(ctx, g, g.NewBatch(), id) },
		"atomic batch": func(ctx context.Context, g *grid.Grid, id space.ID) error {
			return inBatch(ctx, g, g.NewAtomicBatch(), id)
		},
		"Query": func(ctx context.Context, g *grid.Grid, _ space.ID) (failed error) {
			for e, err := range g.Query(ctx, "notes", nil, grid.QueryOptions{}) {
				failed = scribbleOne(e, err)
			}
			return failed
		},
		"ReadMatch": func(ctx context.Context, g *grid.Grid, _ space.ID) error {
			return scribbleAll(g.ReadMatch(ctx, "notes", nil, grid.ReadOptions{}))
		},
		"Page": func(ctx context.Context, g *grid.Grid, id space.ID) error {
			entries, _, _, err := g.Page(ctx, id, grid.Bookmark{}, 10)
			return scribbleAll(entries, err)
		},
		"Change": func(ctx context.Context, g *grid.Grid, _ space.ID) error {
			changed, err := g.Change(ctx, "notes", key, same)
			return scribbleOne(changed.Value, err)
		},
		"ChangeMatch": func(ctx context.Context, g *grid.Grid, _ space.ID) error {
			return scribbleAll(g.ChangeMatch(ctx, "notes", nil, 1, same))
		},
		"Take": func(ctx context.Context, g *grid.Grid, _ space.ID) error {
			return scribbleOne(g.Take(ctx, "notes", key, grid.TakeOptions{}))
		},
		"TakeMatch": func(ctx context.Context, g *grid.Grid, _ space.ID) error {
			return scribbleAll(g.TakeMatch(ctx, "notes", nil, grid.TakeOptions{}))
		},
		"Claim": func(ctx context.Context, g *grid.Grid, _ space.ID) error {
			claim, err := g.Claim(ctx, "notes", key, grid.ClaimOptions{})
			if err == nil {
				scribble(claim.Entry)
			}
			return err
		},
	}
	for name, use := range uses {
		t.Run(name, func(t *testing.T) {
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				g := c.Member(c.Leader(copiedKey))
				must(t, use(t.Context(), g, openNotes(t, g).Definition().ID))
				replicasAgree(t, c)
			}, gridtest.WithConfig(func(c *grid.Config) { c.Partitions = 1 }))
		})
	}
}

// Watchers and sink functions read the same records and the same changelog. None of them sees
// what another has done to its entries.
func TestChangesAreCopies(t *testing.T) {
	spoilt := make(chan struct{}, 16)
	spoil := func(_ context.Context, b *datapump.Batch) error {
		for _, s := range b.Sections {
			for _, c := range s.Changes {
				if scribble(grid.Entry{Key: c.Key, Value: c.Value}, grid.Entry{Value: c.Before}); c.Op == space.Updated {
					spoilt <- struct{}{}
				}
			}
		}
		return nil
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		notes := openNotes(t, g)
		next := func(o grid.WatchOptions, until grid.EventKind) (cursor grid.Cursor) {
			w, err := g.Watch(ctx, "notes", o)
			must(t, err)
			for e, err := range w.Events(ctx) {
				must(t, err)
				if bytes.Contains(slices.Concat(e.Entry.Key, e.Entry.Value, e.Before.Value), []byte("XX")) {
					t.Errorf("a watcher gets %+v", e)
				}
				if scribble(e.Entry, e.Before); e.Kind == until {
					break
				}
			}
			return w.Cursor()
		}
		from := next(grid.WatchOptions{}, grid.SnapshotEnd)
		must(t, second(notes.Change(ctx, copiedKey, grid.Set("text", "new"))))
		must(t, g.AddSink(ctx, grid.SinkDefinition{Name: "spoil", Kind: "func"}))
		<-spoilt
		for range 2 {
			next(grid.WatchOptions{From: from}, grid.Updated)
		}
	}, withSinks(map[string]grid.SinkKind{"func": grid.SinkFunc(spoil)}))
}

// The ports read the replica's memory itself.
func TestPortsReadWithoutCopies(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Member(0)
		b := g.NewBatch()
		id := openNotes(t, g).Definition().ID
		first, again := b.Get(id, []byte(copiedKey)), b.Get(id, []byte(copiedKey))
		must(t, g.Run(hosting.WithOptions(t.Context(), hosting.Options{ZeroCopy: true}), b))
		x, err := b.Entry(first)
		y, failed := b.Entry(again)
		if must(t, errors.Join(err, failed)); &x.Value[0] != &y.Value[0] {
			t.Error("the value was copied")
		}
	})
}
