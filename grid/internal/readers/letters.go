package readers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// This file keeps the dead letters equal to the rows that are left out. The log does that for the keys of a table that the
// database owns. For the other tables, the rereader finds such rows, and a periodic review ends their letters.

// The pause after a review is reviewRest times what it took, so that reviews use a small share of a connection. It is at most
// maxReviewPause, so that one slow answer does not keep writes waiting for long.
const (
	reviewRest     = 10
	maxReviewPause = 15 * time.Second
)

// errNotFollowed is the reason in the letter of a row that could be an entry by now.
var errNotFollowed = errors.New("the row has been corrected, but its table is not followed: write its entry, or set follow: true")

// deadLetter is what a writer knows of the letter of a row.
type deadLetter struct {
	space space.ID
	// key is that of the row. It is empty if the letter stands for the rows without a valid key, or if an earlier release has
	// stored only a part of it, which clipped says.
	key     []byte
	clipped bool
	// seen counts the times that the row was found unfit, so that a review does not act on an earlier reading.
	seen      uint64
	corrected bool // its reason is errNotFollowed
}

// decodeLetter reads the entry of a dead letter.
func decodeLetter(e *space.Entry) deadLetter {
	key, _, err := msgp.ReadBytes(field(e.Value, "row_key"))
	if err != nil {
		key, _, _ = msgp.ReadString(field(e.Value, "key"))
	}
	l := deadLetter{space: space.ID(uintField(e.Value, "space_id")), clipped: !bytes.HasSuffix(e.Key, letterHash(key))}
	if !l.clipped && validKey(key) {
		l.key = slices.Clone(key)
	}
	return l
}

func letterHash(key []byte) []byte {
	const hashBytes = 16
	return fmt.Appendf(nil, "%x", space.Fingerprint(key)[:hashBytes])
}

func (w *writer) letterKey(p, table int, key []byte) []byte {
	return w.stateKey(p, fmt.Sprintf("/dead/%d/%s", w.spaces[table], letterHash(key)))
}

// putLetter adds the dead letter of a row in partition p to a batch.
func (w *writer) putLetter(b *batch, p, table int, key []byte, problem error) {
	name := w.letterKey(p, table, key)
	l := deadLetter{space: w.spaces[table], seen: w.dead[string(name)].seen + 1, corrected: errors.Is(problem, errNotFollowed)}
	fields := map[string]any{"kind": kindDead, "space_id": uint64(l.space), "space": w.tables[table].Space, "key": clip(string(key)), "reason": clip(problem.Error())}
	if validKey(key) {
		l.key = slices.Clone(key)
		if clip(string(key)) != string(key) {
			fields["row_key"] = l.key
		}
	}
	w.dead[string(name)] = l
	w.letterChanges++
	b.add(p, space.Op{Code: space.OpPutRow, Space: w.state, Kind: space.KindFields, Key: name, Value: w.encode(fields)})
}

// dropLetter adds the removal of a dead letter to a batch.
func (w *writer) dropLetter(b *batch, name string) {
	delete(w.dead, name)
	w.letterChanges++
	b.add(w.partitionOf([]byte(name)), space.Op{Code: space.OpDeleteRow, Space: w.state, Key: []byte(name)})
}

// noteUnfit gives a row of a table that the grid writes a letter, and leaves its entry alone. Beyond maxDeadLetters, only a
// table's first row gets one: waiting would keep the reader from seeing the corrections.
func (w *writer) noteUnfit(b *batch, table int, key []byte, problem error) {
	if w.router.State().Level < space.LevelIndexChecks { // an earlier host would never remove it
		return
	}
	p := w.partitionOf(key)
	name := string(w.letterKey(p, table, key))
	switch l, known := w.dead[name]; {
	case known && !l.clipped && !l.corrected:
		l.seen++
		w.dead[name] = l
	case known, len(w.dead) < maxDeadLetters, w.leftOut[w.spaces[table]] == 0:
		w.putLetter(b, p, table, key, problem)
		w.leftOut.add(w.dead[name])
	}
}

// recordUnfit stores the letters of the rows that the rereaders have found unfit.
func (r *run) recordUnfit(ctx context.Context, w *writer) error {
	b := w.newBatch()
	for _, x := range r.owned.followedRereaders() {
		var found map[string]error
		x.withKeys(func(k *waitingKeys) { found, k.unfit = k.unfit, nil })
		for key, problem := range found {
			if w.noteUnfit(b, x.table, []byte(key), problem); len(b.data) < loadBytes && b.most < loadOps {
				continue
			}
			if _, err := w.commit(ctx, b, unchanged); err != nil {
				return err
			}
			b.reset()
		}
	}
	_, err := w.commit(ctx, b, unchanged)
	w.reportLetters()
	return err
}

// reportLetters passes the changes of the letters on to the status and to the constraints.
func (w *writer) reportLetters() {
	if w.leftOut != nil && w.reportedChanges == w.letterChanges {
		return
	}
	w.leftOut, w.reportedChanges = leftOutRows{}, w.letterChanges
	for _, l := range w.dead {
		w.leftOut.add(l)
	}
	w.report(len(w.dead), maps.Clone(w.leftOut))
}

// reviewLetters ends the letters of the rows that have been corrected or deleted, until ctx ends or a write fails. It reads the
// database only if that or the letters have changed.
func (r *run) reviewLetters(ctx context.Context, db *database, withWriter func(context.Context, func(*writer) error) error) error {
	var reviewed lastStamp
	for pause := probeEvery; backoff.Pause(ctx, pause); {
		var letters map[string]deadLetter
		var spaces []space.ID
		var changes uint64
		err := withWriter(ctx, func(w *writer) error {
			err := r.recordUnfit(ctx, w)
			letters, spaces, changes = maps.Clone(w.dead), w.spaces, w.letterChanges
			return err
		})
		if err != nil {
			return err
		}
		pause = probeEvery
		if len(letters) == 0 {
			continue
		}
		stamp := db.stamps(ctx).Rows
		if stamp != "" {
			stamp = fmt.Sprint(changes, " ", stamp)
		}
		if reviewed.covers(stamp) {
			continue
		}
		began, complete := time.Now(), true
		for table, id := range spaces {
			fates, err := r.readFates(ctx, db, table, id, letters)
			if err != nil {
				r.log.Debug("the rows that are left out cannot be read again yet", "table", db.tables[table].Name, "err", err)
				complete = false
			}
			for page := range slices.Chunk(fates, rereadKeys) {
				err := withWriter(ctx, func(w *writer) error {
					b := w.newBatch()
					complete = w.applyFates(b, table, page) && complete
					_, err := w.commit(ctx, b, unchanged)
					w.reportLetters()
					return err
				})
				if err != nil {
					return err
				}
			}
		}
		reviewed.record(stamp, complete)
		pause = min(max(probeEvery, reviewRest*time.Since(began)), maxReviewPause)
	}
	return ctx.Err()
}

// letterFate is the result of a review for a letter whose row is no longer unfit.
type letterFate struct {
	name string
	deadLetter
	// unloaded says that the row exists, and that nothing will give it an entry.
	unloaded bool
}

// readFates reviews the letters of one table. After an error it returns the fates that it has found until then.
func (r *run) readFates(ctx context.Context, db *database, table int, id space.ID, letters map[string]deadLetter) (fates []letterFate, _ error) {
	var keyed, keyless []letterFate
	for name, l := range letters {
		switch {
		case l.space != id, l.clipped:
		case l.key == nil:
			keyless = append(keyless, letterFate{name: name, deadLetter: l})
		case db.tables[table].Owner == source.OwnerGrid:
			keyed = append(keyed, letterFate{name: name, deadLetter: l})
		}
	}
	for page := range slices.Chunk(keyed, rereadKeys) {
		found, err := r.readKeyedFates(ctx, db, table, id, page)
		if err != nil {
			return fates, err
		}
		fates = append(fates, found...)
	}
	finder, ok := db.Source.(source.KeylessFinder)
	if !ok || keyless == nil {
		return fates, nil
	}
	if remain, err := finder.HasKeylessRows(ctx, table); err != nil || remain {
		return fates, err
	}
	return append(fates, keyless...), nil
}

func (r *run) readKeyedFates(ctx context.Context, db *database, table int, id space.ID, page []letterFate) (fates []letterFate, _ error) {
	keys := make([][]byte, len(page))
	for i := range page {
		keys[i] = page[i].key
	}
	rows, err := db.Lookup(ctx, table, keys)
	if err != nil {
		return nil, err
	}
	unfit, unloaded := map[string]bool{}, map[string]bool{}
	var fit [][]byte
	for i := range rows {
		if problemOf(&rows[i]) != nil {
			unfit[string(rows[i].Key)] = true
		} else {
			fit = append(fit, rows[i].Key)
		}
	}
	if t := &db.tables[table]; fit != nil && !t.Follow && t.Scanned() {
		entries, err := readEntries(ctx, r.router, id, fit)
		if err != nil {
			return nil, err
		}
		for i := range entries {
			unloaded[string(fit[i])] = entries[i].Version == 0
		}
	}
	for _, f := range page {
		if !unfit[string(f.key)] {
			f.unloaded = unloaded[string(f.key)]
			fates = append(fates, f)
		}
	}
	return fates, nil
}

// applyFates adds the results of a review to a batch. It reports false if a row has been found unfit again meanwhile.
func (w *writer) applyFates(b *batch, table int, fates []letterFate) (complete bool) {
	complete = true
	for _, f := range fates {
		switch now, known := w.dead[f.name]; {
		case !known:
		case now.seen != f.seen:
			complete = false
		case !f.unloaded:
			w.dropLetter(b, f.name)
		case !now.corrected:
			w.putLetter(b, w.partitionOf(f.key), table, f.key, errNotFollowed)
		}
	}
	return complete
}
