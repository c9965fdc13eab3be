package repo

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/internal/backup"
)

// The tail of a replaced primary is found by comparing it with the fork, so pruning holds that until the tail is released.
// Only the last snapshot of the fork's span and its log stay, so a site that never returns costs a fixed amount of storage.

// endsAt reports whether a span ends at a fork.
func (s *Span) endsAt(fork backup.Point) bool {
	return len(s.Snapshots) > 0 && s.Last < fork.Head && s.Until.Equal(fork.At)
}

// heldFor returns what some forks need of a span, if any does.
func (s Span) heldFor(forks []backup.Point) (Span, bool) {
	s.Held = 0
	for _, fork := range forks {
		if s.endsAt(fork) {
			s.Held, s.Snapshots = max(s.Held, fork.Head), s.Snapshots[len(s.Snapshots)-1:]
		}
	}
	return s, s.Held != 0
}

// heldFailovers returns the failovers whose forks are in the catalog, and not known to be released.
func (w *Writer) heldFailovers() (held []Promotion) {
	for _, p := range w.head.Primary.Failovers() {
		if !slices.Contains(w.released, p.Tail()) && slices.ContainsFunc(w.head.Spans, func(s Span) bool { return s.endsAt(p.Fork) }) {
			held = append(held, p)
		}
	}
	return held
}

func (w *Writer) heldForks() (forks []backup.Point) {
	for _, p := range w.heldFailovers() {
		forks = append(forks, p.Fork)
	}
	return forks
}

// HeldTails returns the tails for which pruning keeps a fork. A new writer holds all, until ReleaseTails.
func (w *Writer) HeldTails() (tails []TailID) {
	for _, p := range w.heldFailovers() {
		tails = append(tails, p.Tail())
	}
	return tails
}

// ReleaseTails lets pruning take the forks of some tails.
func (w *Writer) ReleaseTails(tails []TailID) { w.released = append(w.released, tails...) }

// ReleasedTails returns those of some tails that no site needs any more.
func (r *Repository) ReleasedTails(ctx context.Context, tails []TailID) (released []TailID, err error) {
	for _, id := range tails {
		noted, err := r.TailNoted(ctx, id, TailReleased)
		if err != nil {
			return nil, err
		}
		if noted {
			released = append(released, id)
		}
	}
	return released, nil
}
