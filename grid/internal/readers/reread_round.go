package readers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const (
	// rereadKeys is how many keys one query reads again.
	rereadKeys = 512
	// The rereaders of all tables share one poll of the sink's watermarks. It may be standingAge old while keys wait for
	// their rows, and otherwise calmStandingAge, which is just below the pause between such rounds.
	standingAge     = minRereadPause
	calmStandingAge = maxRereadPause * 9 / 10
)

// roundResult is what a round has come to.
type roundResult struct {
	standing *standing // from its start; nil if it had nothing to do
	read     int       // keys
	again    bool      // a key that was due has met a lock, or the stream was behind
}

// verdict is what a round has decided for an entry.
type verdict struct {
	key       string
	waiting   *waitingKey
	op        space.Op // zero if the entry needs no patch
	watermark space.Seq
	// complete is as rereadPolicy.patches returns it. probe says that the entry was not found, and op asks for a claim.
	complete, probe bool
	// restores says that op undoes a rejected write, and applied is its change. record is the sink's, of a probed key.
	restores bool
	applied  space.Seq
	record   source.RowRecord
	// corrects says that op corrects counters.
	corrects bool
}

// round reads the rows of the keys that are due. With all, those include the keys that have met an obstacle lately.
func (x *rereader) round(ctx context.Context, all bool) (result roundResult, err error) {
	var idle bool
	maxAge := calmStandingAge
	x.withKeys(func(w *waitingKeys) {
		switch idle, w.reading = len(w.keys) == 0 && !w.policy.migrating(), w.namings; {
		case all:
			maxAge = 0
		case w.policy.migrating() || len(w.keys) >= maxWaitingKeys/4 || w.needsRows():
			maxAge = standingAge
		}
	})
	if idle {
		return result, nil
	}
	standings, err := x.from.Standings(ctx, maxAge)
	if err != nil {
		return result, databaseError{err}
	}
	result.standing = standingOf(standings, x.table, x.def.ID)
	var now time.Time
	if !all {
		now = time.Now()
	}
	var due [][]byte
	x.withKeys(func(w *waitingKeys) {
		w.settleVerbatim(result.standing)
		due = w.due(result.standing.watermarks, now)
	})
	for keys := range slices.Chunk(due, rereadKeys) {
		again, err := x.reread(ctx, keys)
		if x.advanced.Notify(); err == nil {
			err = x.forgetObsolete(ctx)
		}
		if err != nil {
			return result, err
		}
		result.read, result.again = result.read+len(keys), result.again || again
	}
	return result, nil
}

// reread patches entries from their rows. It reads the entries last, so they have every change that the rows reflect.
// The stream then tells which fields those beyond the watermarks have changed.
func (x *rereader) reread(ctx context.Context, keys [][]byte) (again bool, err error) {
	found, err := x.from.Reread(ctx, x.reader.Name, x.table, x.def.ID, keys)
	if err != nil {
		return false, databaseError{err}
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	entries, err := x.readEntries(ctx, keys)
	if err != nil {
		return false, err
	}
	needed := make([]space.Seq, len(x.router.State().Table))
	for i := range entries {
		if p := space.PartitionOf(keys[i], len(needed)); entries[i].Version > found.Watermarks[p].Seq {
			needed[p] = max(needed[p], entries[i].Version)
		}
	}
	x.awaitStream(ctx, maxRereadPause, func(w *waitingKeys) bool { return w.behind(needed) == nil }) // judge leaves out the rest
	var verdicts []*verdict
	x.withKeys(func(w *waitingKeys) {
		for i := range entries {
			entries[i].Key = keys[i]
			v, retry := w.judge(x.def, &entries[i], found, time.Now())
			if again = again || retry; v != nil {
				verdicts = append(verdicts, v)
			}
		}
	})
	retry, err := x.patch(ctx, verdicts)
	return again || retry, err
}

func (x *rereader) readEntries(ctx context.Context, keys [][]byte) ([]space.Entry, error) {
	var follows bool
	if x.withKeys(func(w *waitingKeys) { follows = w.policy.follows }); !follows {
		return readEntries(ctx, x.router, x.def.ID, keys)
	}
	// The marker is read after the rows, so it covers the resync that they reflect. If it is gone, the entries reflect the deletes.
	pruning, err := x.pruneAnnounced(ctx, &x.reader)
	if err != nil {
		return nil, err
	}
	x.withKeys(func(w *waitingKeys) { w.pruning = pruning })
	return x.readFollowed(ctx, keys)
}

// judge decides about an entry, whose version is 0 if it was not found. It returns nil if there is nothing to send.
// again says that the key stays due.
func (w *waitingKeys) judge(def *space.Definition, e *space.Entry, found *source.Reread, now time.Time) (v *verdict, again bool) {
	key := string(e.Key)
	k := w.keys[key]
	if k == nil || !w.written(k, found.Watermarks) {
		return nil, false
	}
	v = &verdict{key: key, waiting: k, watermark: found.Watermarks[k.partition].Seq}
	row, exists := found.Rows[key]
	changed := e.Version > v.watermark
	k.judged = e.Version
	if e.Version == 0 {
		k.judged = k.corrected
	}
	switch record := found.Records[key]; {
	case v.watermark < k.due && w.counters == nil && (!record.Rejected || record.Seq <= k.restored):
		k.early = false // without counters, the fields of the change that it waits for are not recorded
	case w.policy.follows && changed && w.at[k.partition].Seq < e.Version:
		return nil, true
	case w.policy.follows && w.judgeRow(def, e, found, v, now):
		if v.op.Code != 0 {
			return v, false
		}
	case e.Version == 0 && k.migrating:
		v.op, v.probe = private.Space.PatchOp(def, e, nil), true
		return v, false
	case e.Version == 0:
		w.drop(key)
	case found.Held[key]:
		w.block(key, obstacleHeld, now)
	case changed && w.at[k.partition].Seq < e.Version:
		return nil, true
	case changed && !exists:
		k.due, k.last = e.Version, max(k.last, e.Version)
	case !exists:
		w.block(key, obstacleNoRow, now)
	case problemOf(&row) != nil:
		w.block(key, obstacleUnfit, now)
	default:
		if k.absent = false; !changed {
			k.created = 0
		}
		var patches []columnrule.Patch
		patches, v.complete = w.policyFor(k).patches(e.Value, row.Value, func(name string) bool { return k.changedAfter(v.watermark, name) })
		if v.op = w.patchOp(def, v, e, found, patches); v.op.Code == 0 {
			w.settle(key, k, v.watermark, v.complete)
			break
		}
		if len(v.op.Value) <= space.MaxValueBytes {
			return v, false
		}
		w.block(key, obstacleUnfit, now)
	}
	return nil, false
}

// patch sends the operations of verdicts, with as few commands as their sizes allow.
func (x *rereader) patch(ctx context.Context, verdicts []*verdict) (again bool, err error) {
	type command struct {
		call     cluster.Call
		verdicts []*verdict
		bytes    int
	}
	var commands []*command
	var calls []*cluster.Call
	open := map[space.PartitionID]*command{}
	for _, v := range verdicts {
		p := v.waiting.partition
		c := open[p]
		if c == nil || c.bytes >= loadBytes {
			c = &command{call: cluster.Call{Partition: p, Independent: true, Once: true}}
			open[p], commands, calls = c, append(commands, c), append(calls, &c.call)
		}
		c.call.Ops, c.verdicts, c.bytes = append(c.call.Ops, v.op), append(c.verdicts, v), c.bytes+len(v.op.Value)
	}
	if len(calls) > 0 {
		x.router.Do(ctx, calls)
	}
	for _, c := range commands {
		if c.call.Err == nil {
			c.call.Err = c.call.Reply.Err()
		}
		if c.call.Err != nil {
			return false, fmt.Errorf("write to partition %d: %w", c.call.Partition, c.call.Err)
		}
		x.withKeys(func(w *waitingKeys) {
			for i, v := range c.verdicts {
				v.applied = c.call.Reply.Seq
				again = w.conclude(v, &c.call.Reply.Results[i], time.Now()) || again
			}
		})
	}
	return again, nil
}

// conclude takes in the result of a verdict's operation, and reports whether the key stays due.
func (w *waitingKeys) conclude(v *verdict, r *space.Result, now time.Time) (again bool) {
	// The operation may have overtaken writes that the stream has yet to deliver.
	w.doubted[v.waiting.partition] = max(w.doubted[v.waiting.partition], v.applied)
	if v.corrects && r.Code == space.OK { // no other host has corrected it in between
		v.waiting.judged = v.applied
	}
	switch err := r.Err(); {
	case w.keys[v.key] != v.waiting:
	case errors.Is(err, space.ErrClaimed):
		return w.concludeClaimed(v, now)
	case errors.Is(err, space.ErrTooLarge):
		w.block(v.key, obstacleUnfit, now)
	case err != nil:
		return true
	case v.restores:
		w.concludeRestore(v)
	case v.probe && v.waiting.absent:
		w.concludeAbsent(v)
	case v.probe: // a claim may have ended since the read
		v.waiting.absent = true
		return true
	case r.Count == 0: // otherwise a client has changed a field, and the key stays for the next round
		w.settle(v.key, v.waiting, v.watermark, v.complete)
	}
	return false
}
