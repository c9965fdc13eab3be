package readers

import (
	"bytes"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// This file has the pure rules by which the entries of a followed table come and go with their rows.
//
// In such a table every write and delete of a client waits in waitingKeys until its row has been read, and
// waitingKeys.floor covers those that no longer do. So a row that is read at that watermark lacks no change but the
// recorded ones. A database that has been set back has lower watermarks, and nothing is taken from it.

// followedKey is the part of a waitingKey that only a followed table has.
type followedKey struct {
	// foreign says that the row decides whether there is an entry. After the sink's own write it does not, because the
	// entry may have expired, or have a value that the table's where leaves out.
	foreign bool
	// owed says that the key has to be read although no client has written it. The replication stream and a wait for
	// the reader do not pass it until then.
	owed bool
	// named is the value of waitingKeys.namings when the stream last named it.
	named uint64
	// inMemory says that the entry is known to exist, so that reading it loads nothing.
	inMemory bool
	// hidden says that a claim has hidden the entry, so it is read as a job.
	hidden bool
	// restored is the change by which the entry has last got its row back after a rejection.
	restored space.Seq
}

// noteRemoval takes in the removal of an entry.
func (w *waitingKeys) noteRemoval(p space.PartitionID, c *space.Change) {
	deleted := c.Cause == space.Deleted || c.Cause == space.Taken
	switch k := w.keys[string(c.Key)]; {
	case deleted && w.source.WritesBack(c): // a trigger may keep the row
		k = w.add(p, string(c.Key), c.Seq)
		k.last, k.created, k.retryAt = c.Seq, c.Seq, time.Time{}
		k.foreign, k.owed, k.inMemory = true, false, false
		w.needRow(k)
	case k != nil: // the reader's own delete may have overtaken a write that the sink accepts
		k.foreign, k.inMemory = deleted, false
	}
}

// name makes a key wait because of its row. foreign says that another writer has changed that.
func (w *waitingKeys) name(key []byte, foreign bool) {
	known := w.keys[string(key)] != nil
	k := w.add(space.PartitionOf(key, len(w.at)), string(key), 0)
	w.needRow(k)
	if k.owed = k.owed || !known; foreign {
		w.namings++
		k.foreign, k.named, k.retryAt = true, w.namings, time.Time{}
		k.early = k.early || w.counters != nil
	}
}

// judgeRow is the part of judge for a followed table. If it has not decided, the entry and the row both exist, and only
// fields are left to compare.
func (w *waitingKeys) judgeRow(def *space.Definition, e *space.Entry, found *source.Reread, v *verdict, now time.Time) (decided bool) {
	k, record := v.waiting, found.Records[v.key]
	row, exists := found.Rows[v.key]
	absent, later := e.Version == 0, max(k.last, k.created) > v.watermark
	loads := absent && exists && !found.Outside[v.key] && !def.Source.OnMiss
	if private.Space.NewRowsOnly(&def.Source) && (!record.Rejected || record.Seq <= k.restored) { // only a rejected delete gives a row its entry
		loads = false
	}
	w.skipped = w.skipped || absent && k.inMemory && !later // a claim may hide it
	if record.Rejected && record.Seq <= k.restored && k.restored <= v.watermark {
		w.obsolete[v.key] = record
	}
	put := space.Op{Code: space.OpPutRow, Space: def.ID, Target: def.Source.Number, Kind: space.KindFields, Key: e.Key, Value: row.Value}
	remove := space.Op{Code: space.OpDeleteRow, Space: def.ID, Target: def.Source.Number, Key: e.Key}
	switch {
	case found.Held[v.key]:
		w.block(v.key, obstacleHeld, now)
	case exists && problemOf(&row) != nil && (!absent || loads && k.foreign):
		if k.named != 0 && !found.Outside[v.key] {
			w.noteUnfit(v.key, problemOf(&row))
		}
		w.block(v.key, obstacleUnfit, now)
	case record.Rejected && record.Seq > k.restored:
		// Later changes rest on the rejected one and are rejected too, so no condition protects them. An entry that equals
		// its row gets a new version all the same, by which the sink tells the writes after it.
		if v.op, v.restores = remove, true; exists && !absent || loads && problemOf(&row) == nil {
			v.op = put
		}
		if exists && bytes.Equal(e.Value, row.Value) {
			v.op.Match = e.Version
		}
		if absent { // it fails if a claim hides the entry
			v.op.Mode = space.ModeInsert
		} else if v.op.Code == space.OpPutRow {
			w.refineRestore(def, v, e, found)
		}
	case later && (absent || !exists):
		w.settle(v.key, k, v.watermark, false)
	case loads && k.foreign && w.pruning: // the sink may have missed the delete of its entry
		w.block(v.key, obstaclePrune, now)
	case loads && k.foreign:
		put.Mode = space.ModeInsert
		v.op, v.complete = put, true
	case absent && (k.migrating || record.Seq != 0):
		v.op, v.probe, v.record = private.Space.PatchOp(def, e, nil), true, record
	case absent && !exists && k.named != 0 && !def.Source.OnMiss: // this asks for a claim, as findMissed does otherwise
		remove.Mode = space.ModeInsert
		v.op, v.complete = remove, true
	case absent:
		w.settle(v.key, k, v.watermark, true)
	case !exists, k.foreign && found.Outside[v.key] && !later:
		remove.Match = e.Version
		v.op, v.complete = remove, true
	default:
		if record.Seq != 0 && max(e.Version, record.Seq) <= v.watermark {
			if patches, _ := w.policy.patches(e.Value, row.Value, func(string) bool { return false }); len(patches) == 0 {
				w.obsolete[v.key] = record
			}
		}
		return false
	}
	return true
}

func (w *waitingKeys) noteUnfit(key string, problem error) {
	if w.unfit == nil {
		w.unfit = map[string]error{}
	}
	if len(w.unfit) < maxDeadLetters {
		w.unfit[key] = problem
	}
}

// refineRestore makes the restore of an entry keep the pending additions to its counters, which the sink will accept. It also
// has it end the lease of the rejected write.
func (w *waitingKeys) refineRestore(def *space.Definition, v *verdict, e *space.Entry, found *source.Reread) {
	if corrections, _ := w.correct(v, e, found); corrections != nil {
		v.op, v.corrects = private.Space.RestoreOp(def, e, corrections, v.op.Value), true
		return
	}
	private.Space.UndoLease(def, &v.op)
}

// concludeRestore records that an entry has got its row back. The key is read once more when the sink has passed that change.
func (w *waitingKeys) concludeRestore(v *verdict) {
	k := v.waiting
	w.obstruct(k, noObstacle)
	k.restored, k.due, k.owed, k.early = v.applied, v.applied, false, k.named > w.reading && w.counters != nil
	w.rejections++
}

// concludeAbsent records that a key has neither an entry nor a claim.
func (w *waitingKeys) concludeAbsent(v *verdict) {
	if !w.policy.follows {
		w.drop(v.key)
		return
	}
	if v.record.Seq != 0 && v.record.Seq <= v.watermark {
		w.obsolete[v.key] = v.record
	}
	w.settle(v.key, v.waiting, v.watermark, true)
}
