package space

import "github.com/spacegrid/spacegrid/grid/space/internal/cutmap"

// From LevelGroups on, the last agent of two-phase commit is the home's whole group. Its command is a one-phase commit,
// or a commit in one partition, whose OpPrepare has FlagConfirm. It validates and installs the parts of that group, and
// records an outcome for the participants in other groups.
//
// The Value of that OpPrepare lists those participants, and then earlier transactions of the same home that have
// finished everywhere. Their outcome records are dropped with this command (piggybacking), which saves one each. A later
// OpDecide for one of them gets "abort" (presumed abort). That is harmless, since no participant is still prepared.

// decidesAcross reports whether an OpPrepare is the decision of a transaction across groups.
func (o *Op) decidesAcross() bool {
	return o.Flags&(FlagCommit|FlagConfirm) == FlagCommit|FlagConfirm
}

// decodeDecision decodes the Value of a one-phase commit or of a decision across groups. The participants are prepared, and wait
// for the outcome. settled is a whole number of encoded IDs.
func decodeDecision(b []byte, across bool) (participants []PartitionID, settled []byte, ok bool) {
	d := decoder{b: b}
	if across {
		participants = d.partitions()
	}
	settled = d.b
	for n := 0; len(d.b) > 0 && !d.failed && n < MaxSettled; n++ {
		d.txnID()
	}
	return participants, settled[:len(settled)-len(d.b)], d.done() && across == (len(participants) > 0)
}

// decidesAcross is Op.decidesAcross at the partition's level.
func (p *Partition) decidesAcross(o *Op) bool { return o.decidesAcross() && p.Level() >= LevelGroups }

// dropSettled drops the outcomes of the transactions that a commit names as settled. Only a decision across groups may
// name one that has participants.
func (p *Partition) dropSettled(o *Op) {
	across := p.decidesAcross(o)
	_, settled, _ := decodeDecision(o.Value, across)
	for d := (decoder{b: settled}); len(d.b) > 0 && !d.failed; {
		id := d.txnID()
		if x, ok := cutmap.Get(&p.txns.outcomes, id); ok && x.commit && (across || !x.open) {
			p.txns.times(&x).Delete(id.at(x.until))
			cutmap.Delete(&p.txns.outcomes, id)
		}
	}
}

// participantsOf returns the participants of a decision across groups, or of a commit in one partition. It returns false
// if the operation is malformed.
func (p *Partition) participantsOf(o *Op) ([]PartitionID, bool) {
	if p.decidesAcross(o) {
		participants, _, ok := decodeDecision(o.Value, true)
		return participants, ok
	}
	if len(o.Value) == 0 {
		return nil, true
	}
	d := decoder{b: o.Value}
	ids := d.partitions()
	return ids, d.done()
}
