package hotkey

import (
	"crypto/rand"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// The outcome of an operation on a structure does not follow from the operation alone, so it ends a batch. But
// a run knows what it leaves behind. If it says so, the calls after it run on that, as on any uncommitted write.
//
// A fingerprint covers neither the elements nor the lease. So the run's command responds with a random mark, and
// the later commands check that it has committed with that mark, and that the entry has not changed since.

// markedRun identifies the command of one run.
type markedRun struct {
	command space.TxnID
	mark    [space.FingerprintBytes]byte
}

// prediction is what a run's command leaves under one key.
type prediction struct {
	space space.ID
	overlayEntry
}

// Predict states what the run's command leaves under e.Key. A run that calls it must do so for every key
// that it writes, and then call Mark. elements is nil unless e is a structure. The batch keeps e and elements.
func (v *View) Predict(id space.ID, e space.Entry, present bool, elements *structure.Structure) {
	if v.run == nil {
		v.run = &markedRun{command: space.TxnID{Session: v.q.call.Session, Number: v.q.call.Sequence}}
		rand.Read(v.run.mark[:])
	}
	e.Version = 0
	v.predicted = append(v.predicted, prediction{id, overlayEntry{entry: e, present: present, elements: elements, writer: v.run}})
}

// Mark returns an operation that must directly precede the response of a run that has called Predict.
func (v *View) Mark() space.Op { return space.Op{Code: space.OpRespond, Value: v.run.mark[:]} }

// CountRun counts this run, and returns the number of counted runs of its call on this leader.
func (v *View) CountRun() int { return int(v.q.runs.Add(1)) }

// addPredicted is add for a run that has called Predict.
func (x *writeOverlay) addPredicted(all []prediction) {
	for i := range all {
		*x.slot(all[i].space, all[i].entry.Key) = all[i].overlayEntry
	}
}
