package writer_test

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/writer"
)

// journalOf returns the numbers of the changes that were applied to a store.
func journalOf(t *testing.T, s *store.Store) (seqs []space.Seq) {
	t.Helper()
	n, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	err = n.Journal(t.Context(), func(c *store.Journaled) error {
		seqs = append(seqs, c.Change.Seq)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return seqs
}

// Whatever part of a history a pump sends again, because an answer was lost, because
// it was restarted, or because another one has taken over: every change is applied
// once, and in order. The rows alone would not tell.
func TestWhatComesAgainIsNotAppliedAgain(t *testing.T) {
	fs := vfs.NewMem()
	s := openStore(t, fs)
	if err := s.KeepJournal(); err != nil {
		t.Fatal(err)
	}
	src := sinktest.NewSource(7, space.History{7})
	src.Define(1)
	src.Random(newRand(1), 60)
	w := writer.New(s, nil)
	fence := func() {
		t.Helper()
		if _, err := w.Fence(t.Context(), src.Fence()); err != nil {
			t.Fatal(err)
		}
	}
	apply := func(after, through space.Seq) {
		t.Helper()
		if err := w.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{src.Section(after, through)}}); err != nil {
			t.Fatal(err)
		}
	}
	fence()
	apply(0, 20)
	apply(0, 20)
	apply(10, 30)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openStore(t, fs)
	w = writer.New(s, nil)
	fence()
	apply(20, 30)
	apply(30, src.Last())
	apply(30, src.Last())
	seqs := journalOf(t, s)
	for i, seq := range seqs {
		if seq != space.Seq(i+1) {
			t.Fatalf("change %d was applied in place of %d: %v", seq, i+1, seqs)
		}
	}
	if len(seqs) != int(src.Last()) {
		t.Errorf("%d changes of %d were applied", len(seqs), src.Last())
	}
}

// A store keeps a journal only if it was told to.
func TestNoJournalUnlessAskedFor(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	src := sinktest.NewSource(7, space.History{7})
	src.Random(newRand(1), 10)
	w := writer.New(s, nil)
	if _, err := w.Fence(t.Context(), src.Fence()); err != nil {
		t.Fatal(err)
	}
	if err := w.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{src.Section(0, src.Last())}}); err != nil {
		t.Fatal(err)
	}
	n, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Journal(t.Context(), func(*store.Journaled) error { return nil }); !errors.Is(err, store.ErrNoMeta) {
		t.Errorf("a journal that nobody has asked for: %v", err)
	}
}
