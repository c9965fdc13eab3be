package grid_test

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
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
		"Read":  func(tx *grid.Tx) error { return scribbleOne(tx.Read("notes", key)) },
		"Query": func(tx *grid.Tx) error { return scribbleAll(tx.Query("notes", nil)) },
		"First": func(tx *grid.Tx) error { return scribbleOne(tx.First("notes", nil)) },
		"Take":  func(tx *grid.Tx) error { return errors.Join(scribbleOne(tx.Take("notes", key)), errRefused) },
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

// The response of a call is not the answer that the partition keeps for a retry of it.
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
