package grid

import (
	"cmp"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// A port commits the transactions of a pipeline together, as the steps of one transaction: see hosting.PortTxn.
//
// Each step is a nested Tx with its own limits, which reads from its parent. The parent does all reads from the grid,
// waits in the queues and validates. A step that succeeds passes its writes to the parent, where later steps see them.
// The commit has them in order, as that of a batch does, so each write of a key is a change with its own label.

// No further step begins once the commit has this many operations or bytes. That usually leaves it small enough to
// share the batch of a queue.
const (
	maxStepOps   = MaxTransactionKeys * 3 / 4
	maxStepBytes = MaxTransactionBytes / 2
)

// stepSource is the source of a step.
type stepSource struct {
	gridSource
	parent *gridSource
	number int
	added  int // the operations that its commit has added to the parent's
	stepMemory
}

// stepMemory is reused by the steps of a transaction. Their parent copies what it keeps.
type stepMemory struct {
	entries []txEntry
	ops     []space.Op
	byPart  []cluster.TxnPart
	list    []*cluster.TxnPart
}

// begin makes s the source of its parent's step with the given number.
func (s *stepSource) begin(parent *gridSource, number int) {
	m := s.stepMemory
	if used := len(s.tx.order); used > len(m.entries) {
		m.entries = make([]txEntry, used)
	} else {
		clear(m.entries[:used])
	}
	order := s.tx.order[:0]
	*s = stepSource{parent: parent, number: number, stepMemory: m}
	s.gridSource = gridSource{g: parent.g, queue: parent.queue.Nested(), port: parent.port, unversioned: true}
	s.tx = Tx{ctx: parent.tx.ctx, source: s, spare: m.entries, order: order}
}

// runSteps is a transaction's function that calls f for each step.
func (s *gridSource) runSteps(f func(tx *Tx) error) error {
	s.steps = txqueue.NewMergedCommit()
	s.port.Included = 0
	step := &stepSource{}
	for n, writes := 0, 0; n < s.port.Steps && len(s.tx.order)+writes < maxStepOps && s.tx.bytes < maxStepBytes; n++ {
		s.port.Step = n
		step.begin(s, n)
		err := cmp.Or(step.tx.thenCheck(f(&step.tx)), step.tx.broken)
		s.noteContention(step)
		switch {
		case s.tx.conflict != nil:
			return s.tx.conflict
		case err != nil && n == 0:
			return err
		case err != nil:
			return nil //nolint:nilerr // the steps before it commit
		}
		if err := step.commit(true); err != nil {
			return err
		}
		writes += step.added
		s.port.Included++
	}
	return nil
}

func (s *stepSource) fetch(x *txEntry, _ bool) error {
	from, err := s.parent.tx.entry(x.key, x.partition)
	if err == nil && !from.looked && !from.written {
		err = s.parent.tx.source.fetch(from, false)
	}
	if err != nil {
		return err
	}
	e := space.Entry{Key: x.entry.Key, Value: from.entry.Value, Kind: from.entry.Kind, Deadline: from.entry.Deadline}
	switch {
	case !from.written:
		e.Version, x.inherited = from.version, from.inherited
	case from.present && !from.keepsLease:
		if e.Deadline, err = s.queue.ExpectedDeadline(s.tx.ctx, x.key.space, &e, from.lease); err != nil {
			return err
		}
		fallthrough
	default:
		x.inherited = from.elements.freeze()
	}
	x.found(&e, from.present)
	return nil
}

// search runs in the parent, which has the writes of earlier steps and validates the result. Only constraints search in a step.
func (s *stepSource) search(def *space.Definition, q txQuery, _ bool) (found []Entry, err error) {
	stored, err := s.parent.tx.source.search(def, q, false)
	for i := 0; i < len(stored) && err == nil; i++ {
		if _, err = s.tx.read(def.Name, stored[i].Key, false); errors.Is(err, ErrNotFound) {
			err = nil
		}
	}
	for _, x := range s.tx.order {
		if x.key.space == q.space && x.present && space.MatchesBoth(q.template, q.condition, x.entry.Kind, x.entry.Value) {
			found = append(found, x.entry)
		}
	}
	return found, err
}

// noteContention takes over what a step has learned for the retry, when it used the elements of a structure.
func (s *gridSource) noteContention(step *stepSource) {
	s.writer = s.writer || step.writer
	if step.tx.conflict == nil {
		return
	}
	s.tx.conflict = step.tx.conflict
	s.queue.CloseBatch() // it has cached the stale version
	for k, written := range step.queue.Contended() {
		if x := s.tx.lookup(txnKey{k.Space, k.Key}); x != nil {
			x.written = x.written || written
			s.queue.LostAt(queuedTx{&s.tx}, k)
		}
	}
}

// commit adds the writes of a step to its parent's commit and entries. The parent has the read set already.
func (s *stepSource) commit(writes bool) error {
	if !writes {
		return nil
	}
	for _, x := range s.tx.order {
		if !x.written {
			continue
		}
		to, err := s.parent.tx.entry(x.key, x.partition)
		if err != nil {
			return err
		}
		if !x.keepsLease || !to.written {
			to.lease, to.keepsLease = x.lease, x.keepsLease
		}
		to.entry, to.present, to.written, to.elements = x.entry, x.present, true, x.elements
	}
	parts := s.writesByPartition()
	for _, p := range parts {
		for i := range p.Ops {
			s.parent.tx.bytes += len(p.Ops[i].Value) + len(p.Ops[i].Place.History)
		}
		s.added += len(p.Ops) + 1
	}
	s.parent.steps.Add(s.number, parts)
	return nil
}

// writesByPartition returns the writes of the step, which are valid until the next one. It reorders the step's entries.
func (s *stepSource) writesByPartition() []*cluster.TxnPart {
	label, placed := hosting.OptionsOf(s.tx.ctx).Labeler, s.tx.completePlaces()
	slices.SortStableFunc(s.tx.order, func(a, b *txEntry) int { return cmp.Compare(a.partition, b.partition) })
	s.ops, s.byPart, s.list = s.ops[:0], s.byPart[:0], s.list[:0]
	start := 0 // of the last part
	for _, x := range s.tx.order {
		first := len(s.ops)
		s.ops = x.appendWrite(s.ops, true)
		if len(s.ops) == first {
			continue
		}
		x.setPlace(s.ops[first:], placed)
		for i := first; label != nil && i < len(s.ops); i++ {
			s.ops[i].Label = label(s.ops[i].Space, s.ops[i].Key)
		}
		if len(s.byPart) == 0 || s.byPart[len(s.byPart)-1].Partition != x.partition {
			s.byPart, start = append(s.byPart, cluster.TxnPart{Partition: x.partition}), first
		}
		s.byPart[len(s.byPart)-1].Ops = s.ops[start:]
	}
	for i := range s.byPart {
		s.list = append(s.list, &s.byPart[i])
	}
	return s.list
}

// partsOfSteps is parts for a transaction that has run in steps.
func (s *gridSource) partsOfSteps() (parts map[space.PartitionID]*cluster.TxnPart, home int) {
	parts, home = s.parts(false)
	for _, p := range s.steps.Build() {
		if checks := parts[p.Partition]; checks != nil {
			p.Ops = append(checks.Ops, p.Ops...)
		}
		if parts[p.Partition] = p; home < 0 {
			home = int(p.Partition)
		}
	}
	return parts, home
}
