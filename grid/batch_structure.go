package grid

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// An OpStructure that only reads is sent as a lookup with a query, unless it has to follow other operations of its
// partition. Either way its result has all pages.

// maxStructureRead bounds the elements that one read returns, in bytes.
const maxStructureRead = 512 << 20

var (
	errNoStructures = &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("lists, sets, sorted sets, maps and streams need a grid at level %d", space.LevelStructures),
		Hint: "nothing was changed; run spacegrid upgrade finish once all members have this version",
	}
	errLongRead = &space.Error{
		Code: space.CodeTooLarge, Detail: fmt.Sprintf("a read of more than %d MiB of elements", maxStructureRead>>20), Hint: "read it in ranges, or scan it",
	}
	errNoElements = fmt.Errorf("%w: the elements of the structure cannot be read yet", ErrUnavailable)
	errPageLost   = fmt.Errorf("%w: a structure has changed between two pages of a read, whose leader has gone", ErrUnavailable)
)

// doStructure is Do for an OpStructure.
func (b *Batch) doStructure(op *space.Op) int {
	if !b.formed() {
		return b.refuseUnfit(errUnformed)
	}
	err := b.g.checkStructures(op.Space)
	p := b.g.partitionOf(op.Space, op.Key)
	switch reads := structure.IsRead(op.Value); {
	case !reads && err != nil:
		return b.refuseUnfit(err)
	case !reads, err == nil && (b.atomic || b.lasts[p] > 0 && len(b.joined.ranges) == 0):
		*b.add(p) = *op
		return len(b.steps) - 1
	}
	// Where there can be no structure, a plain read of the entry tells everything.
	at := b.Get(op.Space, op.Key)
	s := &b.steps[at]
	if s.query = structure.QueryOf(op.Value); err == nil && s.refuse == nil && s.op == 0 && s.local == 0 {
		b.lookups[s.lookup].Query, b.queries = s.query, true
	}
	return at
}

// checkStructures returns an error if a space cannot hold structures, or not yet.
func (g *Grid) checkStructures(id space.ID) error {
	if g.router.State().Level < space.LevelStructures {
		return errNoStructures
	}
	if def, ok := g.current(id); ok {
		return def.CheckStructures()
	}
	return nil // the partition reports the missing space
}

// structureResult turns the outcome of reading an entry into that of a query. answer is nil unless the entry is a structure.
func structureResult(q *structure.Query, answer *structure.Answer, r space.Result, err error) (space.Result, error) {
	if err != nil && !errors.Is(err, ErrNotFound) {
		return r, err
	}
	if err == nil && r.Entries[0].Kind == space.KindFields && structure.ReadsMap(q.Requests[0]) {
		return r, nil
	}
	req, invalid := structure.Decode(q.Requests[0])
	switch {
	case invalid != nil:
		answer = &structure.Answer{Refusal: structure.Invalid}
	case err != nil:
		answer = new(q.Run(nil))
	case answer == nil && r.Entries[0].Kind == space.Kind(structure.KindOf(req)):
		return space.Result{}, errNoElements
	case answer == nil:
		answer = &structure.Answer{Refusal: structure.WrongKind}
	}
	if code := space.Code(answer.Refusal); code != space.OK {
		return space.Result{Code: code}, code.Err()
	}
	return structop.Outcome(structure.KindOf(req), &answer.Result), nil
}

// readPages completes the answer of a lookup that has been cut.
func (g *Grid) readPages(ctx context.Context, level cluster.Level, l *cluster.Lookup) {
	if l.Err != nil || l.Found.Answer == nil {
		return
	}
	whole := &l.Found.Answer.Result
	for size := structure.PageBytes; whole.More && l.Err == nil; size += structure.PageBytes {
		page := &cluster.Lookup{Get: l.Get}
		page.Query = &structure.Query{Requests: l.Query.Requests, Version: uint64(l.Found.Entry.Version), Skip: len(whole.Elements)}
		switch g.router.Read(ctx, level, []*cluster.Lookup{page}); {
		case page.Err != nil:
			l.Err = page.Err
		case page.Found.Answer == nil:
			l.Err = errPageLost
		case size >= maxStructureRead:
			l.Err = errLongRead
		default:
			whole.Join(&page.Found.Answer.Result)
		}
	}
}

// readAllPages is readPages for all lookups of the batch.
func (b *Batch) readAllPages(ctx context.Context, level cluster.Level) {
	for i := 0; b.queries && i < len(b.lookups); i++ {
		l := &b.lookups[i]
		if l.Query != nil && l.Err == nil && l.Found.Entry.Kind.IsStructure() && l.Found.Answer == nil {
			l.Observe = false // it followed a GetMany, and was read from a snapshot, which has no answers
			b.g.router.Read(ctx, level, []*cluster.Lookup{l})
		}
		b.g.readPages(ctx, level, l)
	}
}

// readOutsideLog repeats a lone read of a structure that was too large for the reply of a command, as a lookup.
func (b *Batch) readOutsideLog(ctx context.Context, c *cluster.Call) {
	op := &c.Ops[0]
	if op.Code != space.OpStructure || len(c.Ops) > 1 || !structure.IsRead(op.Value) ||
		c.Err != nil || len(c.Reply.Results) != 1 || c.Reply.Results[0].Code != space.CodeTooLarge {
		return
	}
	alone := b.g.NewBatch()
	at := alone.Do(*op)
	_ = b.g.Run(ctx, alone) // it is not atomic
	c.Reply.Code, c.Reply.Failed = space.OK, -1
	c.Reply.Results[0], c.Err = alone.Result(at)
}
