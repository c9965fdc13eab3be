package grid

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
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

// inSteps returns a transaction's function that calls f for each step.
func inSteps(f func(tx *Tx) error) func(tx *Tx) error {
	return func(tx *Tx) error {
		tx.steps = txqueue.NewMergedCommit()
		for n, writes := 0, 0; n < tx.port.Steps && len(tx.order)+writes < maxStepOps && tx.bytes < maxStepBytes; n++ {
			tx.port.Step = n
			step := &Tx{g: tx.g, ctx: tx.ctx, unversioned: true, queue: tx.queue.Nested(), port: tx.port, parent: tx}
			err := f(step)
			tx.noteContention(step)
			switch {
			case tx.conflict != nil:
				return tx.conflict
			case err != nil && n == 0:
				return err
			case err != nil:
				return nil //nolint:nilerr // the steps before it commit
			}
			added, err := tx.addStep(n, step)
			if err != nil {
				return err
			}
			writes += added
		}
		return nil
	}
}

// fetchFromParent is fetch in a step.
func (tx *Tx) fetchFromParent(x *txEntry) error {
	from, err := tx.parent.entry(x.key)
	if err == nil && !from.looked && !from.written {
		err = tx.parent.fetch(from, false)
	}
	if err != nil {
		return err
	}
	e := space.Entry{Key: x.entry.Key, Value: from.entry.Value, Kind: from.entry.Kind, Deadline: from.entry.Deadline}
	switch {
	case !from.written:
		e.Version, x.inherited = from.version, from.inherited
	case from.present && !from.keepsLease:
		if e.Deadline, err = tx.queue.ExpectedDeadline(tx.ctx, x.key.space, &e, from.lease); err != nil {
			return err
		}
		fallthrough
	default:
		x.inherited = from.elements.freeze()
	}
	x.found(&e, from.present)
	return nil
}

// noteContention takes over what a step has learned for the retry, when it used the elements of a structure.
func (tx *Tx) noteContention(step *Tx) {
	tx.writer = tx.writer || step.writer
	if step.conflict == nil {
		return
	}
	tx.conflict = step.conflict
	tx.queue.CloseBatch() // it has cached the stale version
	for k, written := range step.queue.Contended() {
		if x := tx.lookup(txnKey{k.Space, k.Key}); x != nil {
			x.written = x.written || written
			tx.queue.LostAt(queuedTx{tx}, k)
		}
	}
}

// addStep adds the writes of a step to the commit and to the transaction's entries. It returns the number of operations.
func (tx *Tx) addStep(number int, step *Tx) (added int, err error) {
	for _, x := range step.order {
		if !x.written {
			continue
		}
		to, err := tx.entry(x.key)
		if err != nil {
			return 0, err
		}
		if !x.keepsLease || !to.written {
			to.lease, to.keepsLease = x.lease, x.keepsLease
		}
		to.entry, to.present, to.written, to.elements = x.entry, x.present, true, x.elements
	}
	parts, _ := step.parts(true)
	list := make([]*cluster.TxnPart, 0, len(parts))
	for _, p := range parts {
		p.Ops = slices.DeleteFunc(p.Ops, func(o space.Op) bool { return !opWrites(o) }) // the parent has the checks
		for i := range p.Ops {
			tx.bytes += len(p.Ops[i].Value)
		}
		list, added = append(list, p), added+len(p.Ops)+1
	}
	tx.steps.Add(number, list)
	return added, nil
}

// partsOfSteps is parts for a transaction that has run in steps.
func (tx *Tx) partsOfSteps() (parts map[space.PartitionID]*cluster.TxnPart, home int) {
	parts, home = tx.parts(false)
	for _, p := range tx.steps.Build() {
		if checks := parts[p.Partition]; checks != nil {
			p.Ops = append(checks.Ops, p.Ops...)
		}
		if parts[p.Partition] = p; home < 0 {
			home = int(p.Partition)
		}
	}
	return parts, home
}
