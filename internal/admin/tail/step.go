package tail

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// stepTries limits how often a step is checked again because one of its entries was written between its check and its command.
const stepTries = 10

var errOtherRun = errors.New("another recovery of the same file is running")

// step is consecutive lines of one partition, which are written by one atomic command.
type step struct {
	partition space.PartitionID
	writes    []plannedWrite
	cursor    *cursor
	now       time.Time // of the check
}

// plannedWrite is a line with the result of its check.
type plannedWrite struct {
	write
	def     *space.Definition
	version space.Seq // of the entry at the new primary
	reason  string    // of a conflict
	passed  bool      // it continues a structure that is not being written
}

// check reads the entries, and finds the conflicts.
func (s *step) check(ctx context.Context, g *grid.Grid) error {
	found, err := s.read(ctx, g)
	if err != nil {
		return err
	}
	s.now = time.Now()
	for i := range s.writes {
		w := &s.writes[i]
		w.version, w.reason, w.passed = found[i].Version, "", false
		switch {
		case w.Part == 0:
			w.reason = w.conflict(w.def, found[i], s.now)
		case !s.cursor.Open || s.cursor.Line != w.line-1 || w.deletes(s.now):
			w.passed = true
		case w.version == 0 || w.version > s.cursor.version:
			w.reason = reasonTorn
		}
	}
	return nil
}

// read returns what the grid has under the keys. A read does not see a claimed entry, so a check finds those.
func (s *step) read(ctx context.Context, g *grid.Grid) ([]current, error) {
	b := g.NewBatch()
	var reads, checks []int
	for i := range s.writes {
		if w := &s.writes[i]; w.def != nil && w.def.ID != 0 {
			b.Get(w.def.ID, w.Key)
			reads = append(reads, i)
		}
	}
	for _, i := range reads {
		if w := &s.writes[i]; w.Fork == nil && w.def.Mode != space.Eventual {
			b.Do(space.Op{Code: space.OpCheck, Space: w.def.ID, Key: w.Key, Target: uint64(space.JobDelayed)})
			checks = append(checks, i)
		}
	}
	if err := g.Run(ctx, b); err != nil {
		return nil, err
	}
	found := make([]current, len(s.writes))
	for at, i := range reads {
		switch e, err := b.Entry(at); {
		case err == nil:
			found[i].Entry = e
		case !errors.Is(err, grid.ErrNotFound):
			return nil, err
		}
	}
	for at, i := range checks {
		_, err := b.Result(len(reads) + at)
		if err != nil && !errors.Is(err, grid.ErrConflict) {
			return nil, err
		}
		found[i].hidden = err != nil && found[i].Version == 0
	}
	return found, nil
}

// apply checks the step and writes it, with the cursor. Unless skip is set, it fails with ErrConflicts and writes nothing if
// there are any.
func (s *step) apply(ctx context.Context, g *grid.Grid, cursors *space.Definition, skip bool) error {
	if cursors == nil {
		return fmt.Errorf("space %s has been dropped", cursorSpace)
	}
	for try := 1; ; try++ {
		if err := s.check(ctx, g); err != nil {
			return err
		}
		if !skip && slices.ContainsFunc(s.writes, func(w plannedWrite) bool { return w.reason != "" }) {
			return ErrConflicts
		}
		if err := s.commit(ctx, g, cursors.ID); !outdated(err) || try == stepTries {
			return err
		}
	}
}

// outdated reports whether a command has failed because an entry is not as it was checked.
func outdated(err error) bool {
	return errors.Is(err, grid.ErrConflict) || errors.Is(err, grid.ErrNotFound) || errors.Is(err, space.CodeClaimed.Err())
}

func (s *step) commit(ctx context.Context, g *grid.Grid, cursors space.ID) error {
	b, next, places := g.NewAtomicBatch(), *s.cursor, engine.Router(g).State().Level >= space.LevelOrdered
	for i := range s.writes {
		w := &s.writes[i]
		writes := w.reason == "" && !w.passed
		if next.Line, next.Open = w.line, writes && w.More; !writes {
			continue
		}
		for _, op := range w.ops(w.def, w.version, s.now) {
			if places && !w.kind.IsStructure() && (op.Code == space.OpWrite || op.Code == space.OpTake) {
				// Each line is a transaction of its own for an ordered sink. Otherwise two steps that each have a row
				// which refers to one in the other would both be refused for good.
				op.Place = order.Place{Txn: uint32(i), Write: 1}
			}
			b.DoIn(s.partition, op) // as it was stored, also where that is older than what its space declares
		}
	}
	last := b.DoIn(s.partition, next.op(cursors))
	if err := g.Run(ctx, b); err != nil {
		return err
	}
	switch failed, err := b.Outcome(); {
	case failed == last && (errors.Is(err, grid.ErrConflict) || errors.Is(err, grid.ErrExists)):
		return errOtherRun
	case err != nil:
		return err
	}
	r, err := b.Result(last)
	next.version = r.Version
	*s.cursor = next
	return err
}
