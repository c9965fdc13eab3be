package readers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// The host removes the entries of a table of new rows once they are stored and older than its KeepFor. A lease would not do,
// because it could end while the entry is the only copy.

const (
	// kindKeep is the kind of the entry in partition 0 that has the keepMarks of a table.
	kindKeep = "keep"
	// maxKeepRetry limits the pause after a round that has failed.
	maxKeepRetry = 30 * time.Second
)

// unloader removes the stored entries of one table.
type unloader struct {
	*run
	from    source.Rereader
	table   int
	def     *space.Definition
	keepFor time.Duration
	// parents are the foreign keys whose parent must leave memory first.
	parents []space.Constraint
}

// unloadStored runs the rounds of all tables with a KeepFor until ctx ends.
func (r *run) unloadStored(ctx context.Context) {
	for r.db.Load() == nil {
		if !backoff.Pause(ctx, minRetry) {
			return
		}
	}
	db := r.db.Load()
	from, ok := db.rereader()
	if !ok || r.reader.Removing || !slices.ContainsFunc(db.tables, func(t source.Table) bool { return t.KeepFor > 0 }) {
		return
	}
	next, failing := make([]time.Time, len(db.tables)), make([]bool, len(db.tables))
	for backoff.Pause(ctx, probeEvery/2) {
		for _, u := range r.dueUnloaders(db, from, next) {
			pause, began := u.keepFor/keepRounds, time.Now()
			err := u.round(ctx)
			if errors.Is(err, errLoading) {
				continue
			}
			if err != nil && ctx.Err() == nil {
				if pause = min(pause, maxKeepRetry); !failing[u.table] {
					r.log.Warn("stored entries stay in memory beyond keep_for, and their removal is tried again", "space", u.def.Name, "err", err)
				}
			}
			next[u.table], failing[u.table] = began.Add(pause), err != nil
		}
	}
}

// dueUnloaders returns those of the tables whose next round is due, parents first.
func (r *run) dueUnloaders(db *database, from source.Rereader, next []time.Time) (due []*unloader) {
	state := r.router.State()
	for i, t := range db.tables {
		if def, ok := state.Space(t.Space); ok && def.Source.Number == r.reader.Number && t.KeepFor > 0 && time.Now().After(next[i]) {
			// In a cycle of foreign keys, none of the entries could be the first to leave.
			parents := slices.DeleteFunc(leadingParents(state, def), func(c space.Constraint) bool { return ancestors(state, c.Parent, map[string]bool{})[def.Name] })
			due = append(due, &unloader{run: r, from: from, table: i, def: def, keepFor: t.KeepFor, parents: parents})
		}
	}
	slices.SortStableFunc(due, func(a, b *unloader) int {
		return len(ancestors(state, a.def.Name, map[string]bool{})) - len(ancestors(state, b.def.Name, map[string]bool{}))
	})
	return due
}

// leadingParents returns the foreign keys to tables of new rows whose fields are part of the key or of a unique constraint.
// The grid checks those exactly only if it has all children of each parent that it has.
func leadingParents(state *cluster.State, def *space.Definition) (keys []space.Constraint) {
	for _, c := range def.Constraints {
		within := func(fields []string) bool {
			return !slices.ContainsFunc(c.Fields, func(name string) bool { return !slices.Contains(fields, name) })
		}
		unique := func(u space.Constraint) bool { return u.Kind == space.Unique && within(u.Fields) }
		parent, ok := state.Space(c.Parent)
		if ok && c.Kind == space.ForeignKey && private.Space.NewRowsOnly(&parent.Source) && (within(private.Space.IdentifyingNames(def)) || slices.ContainsFunc(def.Constraints, unique)) {
			keys = append(keys, c)
		}
	}
	return keys
}

// ancestors adds to found a space and all that its leadingParents lead to.
func ancestors(state *cluster.State, name string, found map[string]bool) map[string]bool {
	if def, ok := state.Space(name); ok && !found[name] {
		found[name] = true
		for _, c := range leadingParents(state, def) {
			ancestors(state, c.Parent, found)
		}
	}
	return found
}

// round adds a mark, and goes through the entries.
func (u *unloader) round(ctx context.Context) error {
	marks, due, err := u.advance(ctx)
	if err != nil || due == nil {
		return err
	}
	return scan(ctx, u.router, u.def.ID, nil, func(entries []space.Entry) error {
		old := slices.DeleteFunc(slices.Clone(entries), func(e space.Entry) bool { return e.Version > due[space.PartitionOf(e.Key, len(due))] })
		for some := range slices.Chunk(old, rereadKeys) {
			if err := u.unload(ctx, marks, some); err != nil {
				return err
			}
		}
		return nil
	})
}

// advance updates the stored marks, so that a new host does not start the time anew. It returns them with their due versions.
func (u *unloader) advance(ctx context.Context) (marks *keepMarks, due []space.Seq, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	histories, err := u.histories(ctx, u.def.ID)
	if err != nil {
		return nil, nil, err
	}
	key := fmt.Appendf(nil, "%s%d/%s/%d", newPositions(len(histories))[0].tag, u.reader.Number, kindKeep, u.def.ID)
	stored, err := readEntries(ctx, u.router, u.def.Source.State, [][]byte{key})
	if err != nil {
		return nil, nil, err
	}
	marks = new(keepMarks)
	if text, _, _ := msgp.ReadString(field(stored[0].Value, "marks")); stored[0].Version != 0 {
		if err := json.Unmarshal(text, marks); err != nil {
			return nil, nil, fmt.Errorf("read its marks: %w", err)
		}
	}
	found, err := u.from.Reread(ctx, u.reader.Name, u.table, u.def.ID, nil)
	if err != nil {
		return nil, nil, err
	}
	marks.enter(histories)
	if due = marks.due(time.Now(), u.keepFor); marks.add(found.Watermarks, time.Now(), u.keepFor) {
		err = u.store(ctx, key, marks)
	}
	return marks, due, err
}

// store needs no fencing, because the marks of any host are true.
func (u *unloader) store(ctx context.Context, key []byte, marks *keepMarks) error {
	text, err := json.Marshal(marks)
	if err != nil {
		return err
	}
	value, err := msgp.AppendValue(nil, map[string]any{"kind": kindKeep, "reader": u.reader.Number, "space_id": uint64(u.def.ID), "marks": string(text)})
	if err != nil {
		return err
	}
	call := &cluster.Call{Ops: []space.Op{{Code: space.OpPutRow, Space: u.def.Source.State, Kind: space.KindFields, Key: key, Value: value}}}
	if u.router.Do(ctx, []*cluster.Call{call}); call.Err != nil {
		return call.Err
	}
	return call.Reply.Err()
}

// unload removes those of some old entries that the table has. An entry that is written, claimed or locked meanwhile stays.
func (u *unloader) unload(ctx context.Context, marks *keepMarks, entries []space.Entry) (err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	for i := 0; i < len(u.parents) && err == nil; i++ {
		entries, err = u.withoutParent(ctx, &u.parents[i], entries)
	}
	if err != nil || len(entries) == 0 {
		return err
	}
	keys := make([][]byte, len(entries))
	for i := range entries {
		keys[i] = entries[i].Key
	}
	found, err := u.from.Reread(ctx, u.reader.Name, u.table, u.def.ID, keys)
	if err != nil {
		return err
	}
	byPartition := map[space.PartitionID]*cluster.Call{}
	var calls []*cluster.Call
	for i := range entries {
		p := space.PartitionOf(keys[i], len(marks.Histories))
		if at := found.Watermarks[p]; at.History.String() != marks.Histories[p] || at.Seq < entries[i].Version || !isStored(&entries[i], found) {
			continue
		}
		if byPartition[p] == nil {
			byPartition[p] = &cluster.Call{Partition: p, Independent: true}
			calls = append(calls, byPartition[p])
		}
		byPartition[p].Ops = append(byPartition[p].Ops, private.Space.UnloadOp(u.def, &entries[i]))
	}
	if len(calls) > 0 {
		u.router.Do(ctx, slices.Clone(calls))
	}
	for _, c := range calls {
		err = errors.Join(err, c.Err)
	}
	return err
}

// isStored reports whether the table has all of an entry whose changes the sink has passed. It has not if there is a dead
// letter or a rejection, or a value without a column.
func isStored(e *space.Entry, found *source.Reread) bool {
	row, exists := found.Rows[string(e.Key)]
	if !exists || row.Err != nil || found.Held[string(e.Key)] || found.Records[string(e.Key)].Rejected {
		return false
	}
	for name, value := range msgp.EachField(e.Value) {
		if field(row.Value, string(name)) == nil && !msgp.IsZero(value) {
			return false
		}
	}
	return true
}

// withoutParent returns the entries whose parent by a foreign key is not in memory.
func (u *unloader) withoutParent(ctx context.Context, rule *space.Constraint, entries []space.Entry) (left []space.Entry, err error) {
	parent, ok := u.router.State().Space(rule.Parent)
	if !ok {
		return entries, nil
	}
	var keys [][]byte
	var children []space.Entry
	fields := constraint.ParentFields(parent, u.def, rule)
	for i := range entries {
		if key, _ := constraint.ParentKey(parent, fields, rule, entries[i].Value); key != nil {
			keys, children = append(keys, key), append(children, entries[i])
		} else {
			left = append(left, entries[i])
		}
	}
	parents, err := readEntries(ctx, u.router, parent.ID, keys)
	for i := range parents {
		if parents[i].Version == 0 {
			left = append(left, children[i])
		}
	}
	return left, err
}
