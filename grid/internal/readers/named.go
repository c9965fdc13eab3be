package readers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// namedSlice is how long one step works on named keys, so that the catalog is still compared.
	namedSlice = time.Second
	// namedPassPatience is how long a wait for the reader lasts while named keys stay busy. It then ends with a difference.
	namedPassPatience = 5 * time.Second
)

// namedPass goes through the keys that the sink has named, page by page.
//
// An entry whose row a cascade has reached takes that row, or is removed with it, once the sink has written all its changes.
// An entry with a field that was not written is only reported. A record is removed when a later look finds both sides equal,
// so a new host, or a client's write in between, loses nothing.
type namedPass struct {
	round uint64          // the last request of a wait before the pass began
	after source.NamedKey // zero at its beginning
	found namedFindings
	keys  int // that it has met

	// These are of the last complete pass. busySince is when keys were first left for a later one.
	done        uint64
	differences []string
	busySince   time.Time
	emptyAt     lastStamp // of the rows, if it has met no key
}

// namedFindings has an example for each table.
type namedFindings struct {
	// busy entries have changes that the sink lacks, and stuck ones a dead letter, a claim or a row that cannot be an entry.
	busy, stuck, unwritten map[string]string
}

// namedState is both sides of a named key.
type namedState struct {
	source.NamedKey
	entry  space.Entry
	row    source.Row
	exists bool // the row
	held   bool
	// unread says that the entry is unknown: its key has a dead letter in a table that loads on a miss, so a read may fail.
	unread bool
	// written says that the row reflects all changes of the entry.
	written bool
}

// stepNamed continues the pass. It returns the last round that is covered, and the differences.
func (o *ownedTables) stepNamed(ctx context.Context, db *database, asked uint64, stamp string) (done uint64, differences []string) {
	x := &o.named
	namer, ok := db.Source.(source.KeyNamer)
	if !ok {
		return asked, nil
	}
	if x.emptyAt.covers(stamp) && x.done >= asked {
		return x.done, x.differences
	}
	if x.after.Space == "" {
		x.keys = 0
		x.round, x.found = asked, namedFindings{map[string]string{}, map[string]string{}, map[string]string{}}
	}
	complete, err := o.continuePass(ctx, namer)
	x.emptyAt.record(stamp, complete && x.keys == 0)
	switch {
	case err == nil && !complete:
		wake.Signal(o.wake)
		return x.done, x.differences
	case err == nil && len(x.found.busy) == 0:
		x.done, x.differences, x.busySince = x.round, x.found.texts(), time.Time{}
	case x.busySince.IsZero():
		x.busySince = time.Now()
	case time.Since(x.busySince) > namedPassPatience:
		if x.done, x.differences = x.round, x.found.texts(); err != nil {
			x.differences = append(x.differences, fmt.Sprintf("entries may lack what cascades have done to their rows: %v", err))
		}
	}
	if x.after = (source.NamedKey{}); x.done < asked {
		time.AfterFunc(max(minRereadPause, time.Since(x.busySince)/4%maxRereadPause), func() { wake.Signal(o.wake) })
	}
	return x.done, x.differences
}

func (f *namedFindings) texts() (all []string) {
	for _, table := range slices.Sorted(maps.Keys(f.busy)) {
		all = append(all, fmt.Sprintf("entries of table %s lack what a cascade has done to their rows, until the sink has written all their changes: such as %.64q", table, f.busy[table]))
	}
	for _, table := range slices.Sorted(maps.Keys(f.stuck)) {
		all = append(all, fmt.Sprintf("entries of table %s lack what a cascade has done to their rows, because they have dead letters or claims, "+
			"or their rows cannot be entries: such as %.64q", table, f.stuck[table]))
	}
	for _, table := range slices.Sorted(maps.Keys(f.unwritten)) {
		all = append(all, fmt.Sprintf("entries of table %s %s (unset them, or add the column and run spacegrid pump resync): such as %s",
			table, source.UnwrittenFields, f.unwritten[table]))
	}
	return all
}

// continuePass reports whether the pass has come to its end. Of the keys with unwritten fields, which may stay for long, it
// reads only as many as it takes to find one.
func (o *ownedTables) continuePass(ctx context.Context, namer source.KeyNamer) (complete bool, err error) {
	x, began := &o.named, time.Now()
	for more := true; more; {
		if time.Since(began) > namedSlice {
			return false, nil
		}
		if more, err = o.namedPage(ctx, namer, source.NamedCascade, &x.after); err != nil {
			return false, err
		}
	}
	var after source.NamedKey
	for more := true; more && len(x.found.unwritten) == 0; {
		if more, err = o.namedPage(ctx, namer, source.NamedField, &after); err != nil || more && time.Since(began) > namedSlice {
			return false, err
		}
	}
	return true, nil
}

// namedPage handles the records that follow after, and advances that. It reports whether there may be more.
func (o *ownedTables) namedPage(ctx context.Context, namer source.KeyNamer, why source.NameReason, after *source.NamedKey) (more bool, err error) {
	keys, err := namer.NamedKeys(ctx, o.reader.Name, why, *after, rereadKeys)
	if err != nil || len(keys) == 0 {
		return false, err
	}
	o.named.keys += len(keys)
	var settled []source.NamedKey
	for rest := keys; len(rest) > 0; {
		n := slices.IndexFunc(rest, func(k source.NamedKey) bool { return k.Space != rest[0].Space })
		if n < 0 {
			n = len(rest)
		}
		equal := rest[:n] // those of a table that the reader no longer has
		if at := slices.IndexFunc(o.tables, func(t *ownedTable) bool { return t.database.tables[t.index].Space == rest[0].Space }); at >= 0 {
			if equal, err = o.tables[at].settleNamed(ctx, why, rest[:n]); err != nil {
				return false, err
			}
		}
		settled, rest = append(settled, equal...), rest[n:]
	}
	if *after = keys[len(keys)-1]; len(settled) > 0 {
		err = namer.ForgetKeys(ctx, o.reader.Name, why, settled)
	}
	return len(keys) == rereadKeys, err
}

// settleNamed returns the keys whose records are no longer needed.
func (t *ownedTable) settleNamed(ctx context.Context, why source.NameReason, keys []source.NamedKey) ([]source.NamedKey, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	def, err := t.definition()
	if err != nil {
		return nil, err
	}
	states, err := t.readNamed(ctx, def, keys)
	switch {
	case err != nil:
		return nil, err
	case why == source.NamedField:
		return t.findUnwritten(ctx, states)
	}
	return t.followCascades(ctx, def, states)
}

// readNamed reads the entries last, so they have every change that the rows reflect.
func (t *ownedTable) readNamed(ctx context.Context, def *space.Definition, named []source.NamedKey) ([]namedState, error) {
	keys := make([][]byte, len(named))
	for i := range named {
		keys[i] = named[i].Key
	}
	histories, err := t.histories(ctx, def.ID)
	if err != nil {
		return nil, err
	}
	found, err := t.from.Reread(ctx, t.reader.Name, t.index, def.ID, keys)
	if err != nil {
		return nil, err
	}
	unread := func(key []byte) bool { return def.Source.OnMiss && found.Held[string(key)] }
	entries, err := readEntries(ctx, t.router, def.ID, slices.DeleteFunc(slices.Clone(keys), unread))
	if err != nil {
		return nil, err
	}
	states := make([]namedState, len(keys))
	for i, key := range keys {
		s, p := &states[i], space.PartitionOf(key, len(histories))
		if s.NamedKey, s.held, s.unread = named[i], found.Held[string(key)], unread(key); !s.unread {
			s.entry, entries = entries[0], entries[1:]
		}
		s.row, s.exists = found.Rows[string(key)]
		s.entry.Key, s.written = key, found.Watermarks[p].History == histories[p] && found.Watermarks[p].Seq >= s.entry.Version
	}
	return states, nil
}

// histories returns that of each partition, with which a stream of changes begins.
func (m *Manager) histories(ctx context.Context, id space.ID) ([]space.History, error) {
	all := make([]space.History, len(m.router.State().Table))
	q := cluster.FollowRequest{Space: id}
	for p := range all {
		q.From = append(q.From, cluster.FollowFrom{Partition: space.PartitionID(p), Now: true})
	}
	err := m.router.Follow(ctx, q, func(it cluster.FollowItem) error {
		if all[it.Partition] = it.Position.History; !slices.Contains(all, space.History{}) {
			return errStreamEnded
		}
		return nil
	})
	if !errors.Is(err, errStreamEnded) {
		return nil, fmt.Errorf("read the histories of the partitions: %w", err)
	}
	return all, nil
}

// followCascades makes entries equal to their rows, and returns the keys of those that were so already.
func (t *ownedTable) followCascades(ctx context.Context, def *space.Definition, states []namedState) (equal []source.NamedKey, err error) {
	table, found := t.database.tables[t.index].Name, &t.named.found
	var calls []*cluster.Call
	var of []*namedState
	for i := range states {
		s := &states[i]
		var patches []columnrule.Patch
		if s.exists && problemOf(&s.row) == nil {
			patches, _ = (&rereadPolicy{all: true}).patches(s.entry.Value, s.row.Value, func(string) bool { return false })
		}
		op := private.Space.PatchOp(def, &s.entry, patches)
		switch kept := t.judgeKept(s); {
		case kept == keptWaiting:
			found.busy[table] = string(s.Key)
			continue
		case kept == keptStuck:
			found.stuck[table] = string(s.Key)
			continue
		case s.entry.Version == 0 && !s.unread:
			// This removes nothing. It fails if a claim hides the entry, and also if that claim has ended since the read.
			op = space.Op{Code: space.OpDeleteRow, Mode: space.ModeInsert, Space: def.ID, Target: t.reader.Number, Key: s.Key}
		case s.held, s.exists && problemOf(&s.row) != nil:
			found.stuck[table] = string(s.Key)
			continue
		case s.exists && len(patches) == 0:
			equal = append(equal, s.NamedKey)
			continue
		case !s.written || t.record == nil || len(t.record.Stale) > 0:
			found.busy[table] = string(s.Key)
			continue
		case !s.exists:
			op = space.Op{Code: space.OpDeleteRow, Space: def.ID, Target: t.reader.Number, Key: s.Key, Match: s.entry.Version}
			if !t.database.tables[t.index].Follow { // otherwise the row may only have left the table's where
				op.Mode = space.ModeUpdate
			}
		}
		p := space.PartitionOf(s.Key, len(t.router.State().Table))
		calls, of = append(calls, &cluster.Call{Partition: p, Once: true, Ops: []space.Op{op}}), append(of, s)
	}
	if len(calls) > 0 {
		t.router.Do(ctx, slices.Clone(calls))
	}
	for i, c := range calls {
		switch s, refused := of[i], c.Reply.Err(); {
		case c.Err != nil:
			return nil, c.Err
		case errors.Is(refused, space.ErrClaimed), errors.Is(refused, space.ErrTooLarge):
			found.stuck[table] = string(s.Key)
		case refused == nil && s.entry.Version == 0:
			equal = append(equal, s.NamedKey)
		default:
			found.busy[table] = string(s.Key) // the next pass sees the result
		}
	}
	return equal, nil
}

// findUnwritten reports the entries with a field that their rows lack, and returns the keys of those that have none.
func (t *ownedTable) findUnwritten(ctx context.Context, states []namedState) (equal []source.NamedKey, err error) {
	report := func(s *namedState, name string) {
		t.named.found.unwritten[t.database.tables[t.index].Name] = fmt.Sprintf("field %.64s of %.64q", name, s.Key)
	}
	var pairs []source.Pair
	var of []*namedState
	for i := range states {
		switch s := &states[i]; {
		case s.entry.Version == 0 && !s.unread:
			equal = append(equal, s.NamedKey)
		case !s.exists || s.held || problemOf(&s.row) != nil:
		case s.fieldWithoutColumn() != "":
			report(s, s.fieldWithoutColumn())
		case s.written:
			pairs, of = append(pairs, source.Pair{Entry: s.entry.Value, Row: s.row.Value}), append(of, s)
		}
	}
	if len(pairs) == 0 {
		return equal, nil
	}
	different, err := t.database.Compare(ctx, t.index, pairs) // the column may have been added since
	for i, names := range different.Fields {
		if len(names) == 0 {
			equal = append(equal, of[i].NamedKey)
		} else {
			report(of[i], names[0])
		}
	}
	return equal, err
}

func (s *namedState) fieldWithoutColumn() string {
	for name, value := range msgp.EachField(s.entry.Value) {
		if !msgp.IsZero(value) && field(s.row.Value, string(name)) == nil {
			return string(name)
		}
	}
	return ""
}
