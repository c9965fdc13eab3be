package txqueue

import (
	"cmp"
	"iter"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
)

// MergedCommit is the commit of several transactions as one. Each transaction has run on the writes of
// those before it, so only the first use of a key can be validated against a partition. Later checks of
// that key are left out: txBatch.add has compared them with the overlay.
//
// In each partition the checks come first, and then the writes in the order of the transactions. An
// OpStep precedes a transaction that writes a key again, so that every write becomes a change.
type MergedCommit struct {
	parts map[space.PartitionID]*mergedPart
	// steps has the step of its partition in which each key was last written, or 0 if it was only checked.
	steps map[Key]int
	// txns is the number of transactions so far, as the places of writes count them. One that is added may
	// itself be several.
	txns uint32
	// sizes may have an upper bound on the operations of each partition. They are large, so growing their slices is costly.
	sizes map[space.PartitionID]int
}

// mergedPart is the share of one partition.
type mergedPart struct {
	checks, writes []space.Op
	writers        []int // the transaction of each of writes
	step           int
	responds       bool // writes has the response of a call
}

// NewMergedCommit returns a commit without transactions.
func NewMergedCommit() *MergedCommit {
	return &MergedCommit{parts: map[space.PartitionID]*mergedPart{}, steps: map[Key]int{}}
}

// Add appends the parts of the transaction with the given number. They have only checks, writes, takes,
// operations on structures, OpStep and the responses of calls.
func (m *MergedCommit) Add(number int, parts []*router.TxnPart) {
	first := m.txns
	for p := range splitAtSteps(parts) {
		part := m.parts[p.Partition]
		if part == nil {
			part = &mergedPart{step: 1, writes: make([]space.Op, 0, max(m.sizes[p.Partition]-1, 0))} // the first needs no OpStep
			m.parts[p.Partition] = part
		}
		if slices.ContainsFunc(p.Ops, func(o space.Op) bool { return OpWrites(o) && m.steps[keyOfOp(&o)] == part.step }) {
			part.writes, part.writers = append(part.writes, space.Op{Code: space.OpStep}), append(part.writers, number)
			part.step++
		}
		for i := range p.Ops {
			o := &p.Ops[i]
			if o.Code == space.OpRespond {
				part.writes, part.writers, part.responds = append(part.writes, *o), append(part.writers, number), true
			} else if OpWrites(*o) {
				part.writes, part.writers = append(part.writes, m.renumbered(*o, first)), append(part.writers, number)
				m.steps[keyOfOp(o)] = part.step
			} else if _, used := m.steps[keyOfOp(o)]; !used {
				part.checks = append(part.checks, *o)
				m.steps[keyOfOp(o)] = 0
			}
		}
	}
}

// renumbered returns a write whose transaction is counted from first.
func (m *MergedCommit) renumbered(o space.Op, first uint32) space.Op {
	if o.Place.Write != 0 {
		o.Place.Txn += first
		m.txns = max(m.txns, o.Place.Txn+1)
	}
	return o
}

// Build returns the parts of the commit, and may be called once. The home comes first: it is the partition with the most
// writes, which has the hottest key, and whose group is the only one where keys are not locked across a log round. The
// responses of calls cannot be prepared, so if there are any, the home is among their partitions.
func (m *MergedCommit) Build() []*router.TxnPart {
	parts := make([]*router.TxnPart, 0, len(m.parts))
	for id, part := range m.parts {
		if ops := slices.Insert(part.writes, 0, part.checks...); len(ops) > 0 {
			parts = append(parts, &router.TxnPart{Partition: id, Ops: ops})
		}
	}
	slices.SortFunc(parts, func(a, b *router.TxnPart) int {
		x, y := m.parts[a.Partition], m.parts[b.Partition]
		if x.responds != y.responds {
			if x.responds {
				return -1
			}
			return 1
		}
		return cmp.Or(len(y.writes)-len(x.writes), int(a.Partition)-int(b.Partition))
	})
	for _, p := range parts {
		if !m.parts[p.Partition].responds {
			break
		}
		for i := range p.Ops {
			if o := &p.Ops[i]; o.Code == space.OpRespond {
				o.Home = parts[0].Partition
			}
		}
	}
	return parts
}

// respondingGroup returns the group in which a transaction records the reply of a call, or 0 if it records none. That
// response ends its first part.
func respondingGroup(table []control.GroupID, parts []*router.TxnPart) control.GroupID {
	if ops := parts[0].Ops; len(ops) > 0 && ops[len(ops)-1].Code == space.OpRespond {
		return table[parts[0].Partition]
	}
	return 0
}

// writer returns the number of the transaction that an operation of a built part belongs to, or -1 for
// a check.
func (m *MergedCommit) writer(p space.PartitionID, op int) int {
	if part := m.parts[p]; op >= len(part.checks) {
		return part.writers[op-len(part.checks)]
	}
	return -1
}

func keyOfOp(o *space.Op) Key { return Key{o.Space, string(o.Key)} }

// failedOp returns the operation that has aborted a commit. The part is nil if the results name none.
func failedOp(parts []*router.TxnPart) (part *router.TxnPart, op int) {
	for _, p := range parts {
		at := slices.IndexFunc(p.Results, func(r space.Result) bool { return r.Code != space.OK && r.Code != space.CodeAborted })
		if at >= 0 && at < len(p.Ops) {
			return p, at
		}
	}
	return nil, -1
}

// contendedKey returns the key at which a commit has met another writer, if there is one.
func contendedKey(parts []*router.TxnPart) (k Key, ok bool) {
	p, at := failedOp(parts)
	if p == nil || len(p.Ops[at].Key) == 0 {
		return k, false
	}
	code := p.Results[at].Code
	return keyOfOp(&p.Ops[at]), code == space.CodeConflict || code == space.CodeLocked
}

// splitAtSteps yields the operations between the OpSteps of each part.
func splitAtSteps(parts []*router.TxnPart) iter.Seq[router.TxnPart] {
	return func(yield func(router.TxnPart) bool) {
		for _, p := range parts {
			start := 0
			for i := range len(p.Ops) + 1 {
				if i < len(p.Ops) && p.Ops[i].Code != space.OpStep {
					continue
				}
				if !yield(router.TxnPart{Partition: p.Partition, Ops: p.Ops[start:i]}) {
					return
				}
				start = i + 1
			}
		}
	}
}
