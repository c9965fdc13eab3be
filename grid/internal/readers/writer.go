package readers

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// pageEntries is how many entries one request reads or sweeps.
	pageEntries = 1024
	// maxDeadLetters limits a reader's dead letters. Beyond it the reader waits.
	maxDeadLetters = 10_000
	// maxLetterText limits the bytes of the key and of the reason that a dead letter quotes.
	maxLetterText = 1024
	// commandTimeout is how long the router tries a command, and commandPause the pause before the
	// writer sends one again that has had no effect.
	commandTimeout = 30 * time.Second
	commandPause   = 250 * time.Millisecond
)

// The kinds of a reader's entries in the space of states.
const (
	kindPosition = "position"
	kindSnapshot = "snapshot" // in partition 0: the source's state for the last load
	kindDead     = "dead"
	kindTable    = "table"   // in partition 0: a tableRecord
	kindEmpty    = "empty"   // in partition 0: a marker that a space was empty before its first load
	kindColumns  = "columns" // in partition 0: a columnsRecord, which ownedTable reads and writes
)

// position is what a partition has of a reader.
type position struct {
	tag     string    // a {tag} that maps to the partition
	version space.Seq // of the entry; 0 if there is none
	load    uint64    // identifies the complete load that at continues; 0 if there is none
	at      source.Position
	loaded  []space.ID
	// refreshes counts those that the partition has had since the load. If it is not the snapshot's, the
	// partition may have been restored to a state from before one.
	refreshes uint64
}

// batch holds the operations of one command for each partition, without the fence.
type batch struct {
	ops  [][]space.Op
	data []byte // backs keys and values
	most int    // operations of the fullest partition
}

// writer sends a reader's commands, and owns its view of the positions. After an error that view may
// be wrong, so the writer must be replaced.
type writer struct {
	router   *cluster.Router
	progress *progress
	reader   uint64 // its number
	term     uint64
	state    space.ID // the space of states
	tables   []source.Table
	spaces   []space.ID // of each table

	positions []position
	snapshot  struct {
		stored    bool // so the source may have created something in the database
		load      uint64
		refreshes uint64
		state     []byte
	}
	records map[space.ID]*tableRecord
	checked map[space.ID]bool // the spaces that have a marker of kindEmpty

	dead map[string]deadLetter // by their own keys
	// letterChanges counts the changes of dead. leftOut sums it up as of reportedChanges, when it was passed to report.
	letterChanges, reportedChanges uint64
	leftOut                        leftOutRows
	report                         func(letters int, rows leftOutRows)
}

// takeOver reads a reader's state, and fences earlier hosts.
func (r *run) takeOver(ctx context.Context, tables []source.Table) (*writer, error) {
	state := r.router.State()
	w := &writer{
		router: r.router, progress: &r.progress, reader: r.reader.Number, term: r.term, tables: tables, report: r.owned.setLeftOut,
		dead: map[string]deadLetter{}, records: map[space.ID]*tableRecord{}, checked: map[space.ID]bool{},
	}
	for _, t := range tables {
		def, ok := state.Space(t.Space)
		if !ok || def.Source.Number != w.reader {
			return nil, fmt.Errorf("space %q does not belong to this reader", t.Space)
		}
		w.spaces, w.state = append(w.spaces, def.ID), def.Source.State
	}
	w.positions = newPositions(len(state.Table))
	err := scan(ctx, r.router, w.state, w.encode(map[string]any{}), func(entries []space.Entry) (err error) {
		for i := range entries {
			err = errors.Join(err, w.recall(&entries[i]))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	_, err = w.commit(ctx, w.newBatch(), func(_ int, at *position) bool {
		at.loaded = slices.DeleteFunc(at.loaded, w.released)
		return true
	})
	if err != nil {
		return nil, err
	}
	err = w.forgetReleased(ctx)
	w.reportLetters()
	return w, err
}

// released reports whether an alteration has taken a space from the reader.
func (w *writer) released(id space.ID) bool { return !slices.Contains(w.spaces, id) }

// forgetReleased removes the dead letters, records and markers of released spaces.
func (w *writer) forgetReleased(ctx context.Context) error {
	everywhere := w.partitions(func(*position) bool { return true })
	lettered := leftOutRows{}
	for _, l := range w.dead {
		lettered.add(l)
	}
	for id := range lettered {
		if w.released(id) {
			if err := w.dropLetters(ctx, id, everywhere); err != nil {
				return err
			}
		}
	}
	b := w.newBatch()
	for id := range w.records {
		if w.released(id) {
			b.add(0, space.Op{Code: space.OpDeleteRow, Space: w.state, Key: w.recordKey(id)})
		}
	}
	for id := range w.checked {
		if w.released(id) {
			b.add(0, space.Op{Code: space.OpDeleteRow, Space: w.state, Key: w.emptyMarkerKey(id)})
		}
	}
	_, err := w.commit(ctx, b, unchanged)
	return err
}

// newPositions returns empty positions, each with the lowest numeric tag of its partition.
func newPositions(count int) []position {
	positions := make([]position, count)
	for n, left := 0, count; left > 0; n++ {
		tag := "{" + strconv.Itoa(n) + "}"
		if p := &positions[space.PartitionOf([]byte(tag), count)]; p.tag == "" {
			p.tag, left = tag, left-1
		}
	}
	return positions
}

// recall takes in one of the reader's entries.
func (w *writer) recall(e *space.Entry) error {
	switch kind, _, _ := msgp.ReadString(field(e.Value, "kind")); string(kind) {
	case kindDead:
		w.dead[string(e.Key)] = decodeLetter(e)
	case kindSnapshot:
		state, _, _ := msgp.ReadBytes(field(e.Value, "state"))
		w.snapshot.load, w.snapshot.state = uintField(e.Value, "load"), slices.Clone(state)
		w.snapshot.stored, w.snapshot.refreshes = true, uintField(e.Value, "refreshes")
	case kindEmpty:
		w.checked[space.ID(uintField(e.Value, "space_id"))] = true
	case kindTable:
		record, err := decodeRecord(e.Value)
		w.records[space.ID(uintField(e.Value, "space_id"))] = record
		return err
	case kindPosition:
		if term := uintField(e.Value, "term"); term > w.term {
			return &connector.SupersededError{Term: term}
		}
		p := &w.positions[w.partitionOf(e.Key)]
		p.version, p.load, p.at = e.Version, uintField(e.Value, "load"), source.Position(uintField(e.Value, "at"))
		p.refreshes = uintField(e.Value, "refreshes")
		n, rest, _ := msgp.ReadArrayHeader(field(e.Value, "loaded"))
		for range n {
			var id uint64
			id, rest, _ = msgp.ReadUint(rest)
			p.loaded = append(p.loaded, space.ID(id))
		}
	}
	return nil
}

// field returns a field of an entry that a writer has encoded, so that it is there and well formed.
func field(value []byte, name string) []byte {
	v, _ := msgp.Field(value, name)
	return v
}

func uintField(value []byte, name string) uint64 {
	n, _, _ := msgp.ReadUint(field(value, name))
	return n
}

// encode returns the value of one of the reader's entries.
func (w *writer) encode(fields map[string]any) []byte {
	fields["reader"] = w.reader
	value, err := msgp.AppendValue(nil, fields)
	if err != nil {
		panic("readers: the state does not encode: " + err.Error())
	}
	return value
}

func (w *writer) partitionOf(key []byte) int { return int(space.PartitionOf(key, len(w.positions))) }

// stateKey returns the key of one of the reader's entries. That of the position has no suffix.
func (w *writer) stateKey(p int, suffix string) []byte {
	return append(strconv.AppendUint([]byte(w.positions[p].tag), w.reader, 10), suffix...)
}

// resumable returns the position from which every partition can follow, or 0 if a load is needed.
func (w *writer) resumable() source.Position {
	from := w.positions[0].at
	for i := range w.positions {
		p := &w.positions[i]
		if from = min(from, p.at); p.load == 0 || p.load != w.snapshot.load {
			return 0
		}
	}
	return from
}

// snapshotBatch returns a batch that stores w.snapshot.
func (w *writer) snapshotBatch() *batch {
	b := w.newBatch()
	w.snapshot.stored = true
	b.add(0, space.Op{
		Code: space.OpPutRow, Space: w.state, Kind: space.KindFields, Key: w.stateKey(0, "/"+kindSnapshot),
		Value: w.encode(map[string]any{"kind": kindSnapshot, "load": w.snapshot.load, "refreshes": w.snapshot.refreshes, "state": append([]byte{}, w.snapshot.state...)}),
	})
	return b
}

// unloaded reports for each partition whether it lacks a complete load of a table.
func (w *writer) unloaded(table int) []bool {
	return w.partitions(func(p *position) bool { return !slices.Contains(p.loaded, w.spaces[table]) })
}

// partitions reports for each partition whether its position passes a test.
func (w *writer) partitions(test func(*position) bool) []bool {
	passed := make([]bool, len(w.positions))
	for p := range passed {
		passed[p] = test(&w.positions[p])
	}
	return passed
}

func (w *writer) newBatch() *batch { return &batch{ops: make([][]space.Op, len(w.positions))} }

// add appends an operation with a copy of its key and value.
func (b *batch) add(p int, o space.Op) {
	b.data = append(append(b.data, o.Key...), o.Value...)
	end := len(b.data)
	if value := end - len(o.Value); o.Value != nil {
		o.Value, end = b.data[value:end:end], value
	}
	o.Key = b.data[end-len(o.Key) : end : end]
	b.ops[p] = append(b.ops[p], o)
	b.most = max(b.most, len(b.ops[p]))
}

// reset empties a batch, and keeps its memory.
func (b *batch) reset() {
	for p := range b.ops {
		b.ops[p] = b.ops[p][:0]
	}
	b.data, b.most = b.data[:0], 0
}

// problemOf returns why a row cannot be an entry, or nil.
func problemOf(row *source.Row) error {
	switch {
	case row.Err != nil:
		return row.Err
	case !validKey(row.Key):
		return fmt.Errorf("the key has %d bytes, and an entry's has 1 to %d", len(row.Key), space.MaxKeyBytes)
	case len(row.Value) > space.MaxValueBytes:
		return fmt.Errorf("the row has %d bytes, and an entry has at most %d", len(row.Value), space.MaxValueBytes)
	}
	return nil
}

func validKey(key []byte) bool { return len(key) > 0 && len(key) <= space.MaxKeyBytes }

// put adds a row of partition p to a batch. A row that cannot be an entry becomes a dead letter, and
// its entry is removed, because that would be out of date.
func (w *writer) put(b *batch, p, table int, row *source.Row) error {
	problem := problemOf(row)
	if problem == nil {
		b.add(p, space.Op{Code: space.OpPutRow, Space: w.spaces[table], Target: w.reader, Kind: space.KindFields, Key: row.Key, Value: row.Value})
		w.settle(b, p, table, row.Key)
		return nil
	}
	letter := w.letterKey(p, table, row.Key)
	if _, known := w.dead[string(letter)]; !known && len(w.dead) >= maxDeadLetters {
		return fmt.Errorf("more than %d rows cannot be entries (leave them or their large columns out); the last, with key %.64q: %w", maxDeadLetters, row.Key, problem)
	}
	w.deleteEntry(b, p, table, row.Key)
	w.putLetter(b, p, table, row.Key, problem)
	return nil
}

func clip(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxLetterText)], "\ufffd")
}

// remove adds the deletion of a row to a batch.
func (w *writer) remove(b *batch, p, table int, key []byte) {
	w.deleteEntry(b, p, table, key)
	w.settle(b, p, table, key)
}

func (w *writer) deleteEntry(b *batch, p, table int, key []byte) {
	if validKey(key) {
		b.add(p, space.Op{Code: space.OpDeleteRow, Space: w.spaces[table], Target: w.reader, Key: key})
	}
}

// settle removes the dead letter of a row, if it has one.
func (w *writer) settle(b *batch, p, table int, key []byte) {
	if len(w.dead) == 0 {
		return
	}
	if letter := string(w.letterKey(p, table, key)); w.dead[letter].space != 0 {
		w.dropLetter(b, letter)
	}
}

// commit sends a batch. It calls change for every partition; if that returns true, the partition's
// command also writes the position as change has left it. It returns each partition's first result.
func (w *writer) commit(ctx context.Context, b *batch, change func(p int, at *position) bool) ([]space.Result, error) {
	var calls []*cluster.Call
	for p := range w.positions {
		at := &w.positions[p]
		changed := change(p, at)
		if !changed && len(b.ops[p]) == 0 {
			continue
		}
		fence := space.Op{Code: space.OpCheck, Space: w.state, Key: w.stateKey(p, ""), Match: at.version}
		if changed {
			loaded := make([]any, len(at.loaded))
			for i, id := range at.loaded {
				loaded[i] = uint64(id)
			}
			fence.Code, fence.Kind = space.OpPutRow, space.KindFields
			fence.Value = w.encode(map[string]any{"kind": kindPosition, "term": w.term, "load": at.load, "at": uint64(at.at), "loaded": loaded, "refreshes": at.refreshes})
			if at.version == 0 {
				fence.Mode = space.ModeInsert
			}
		}
		b.ops[p] = append(b.ops[p], fence)
		calls = append(calls, &cluster.Call{Partition: space.PartitionID(p), Ops: b.ops[p]})
	}
	if err := w.send(ctx, calls); err != nil {
		return nil, err
	}
	results := make([]space.Result, len(w.positions))
	for _, c := range calls {
		results[c.Partition], w.positions[c.Partition].version = c.Reply.Results[0], c.Reply.Results[len(c.Ops)-1].Version
	}
	return results, nil
}

// unchanged is the argument of commit that leaves all positions as they are.
func unchanged(int, *position) bool { return false }

// send runs commands. It repeats those that were put off without effect, so that an election or
// backpressure does not restart a load.
func (w *writer) send(ctx context.Context, calls []*cluster.Call) error {
	for len(calls) > 0 {
		limited, cancel := context.WithTimeout(ctx, commandTimeout)
		w.router.Do(limited, slices.Clone(calls))
		cancel()
		var again []*cluster.Call
		var reason error
		for _, c := range calls {
			err := c.Err
			if err == nil {
				err = c.Reply.Err()
			}
			switch {
			case err == nil:
			case errors.Is(err, space.ErrConflict):
				return fmt.Errorf("the position in partition %d has changed: another member has taken over, or the partition was restored", c.Partition)
			case errors.Is(err, cluster.ErrUnavailable), errors.Is(err, cluster.ErrHeldBack), errors.Is(err, space.ErrLocked), errors.Is(err, space.ErrFull):
				*c = cluster.Call{Partition: c.Partition, Ops: c.Ops}
				again, reason = append(again, c), err
			default:
				return fmt.Errorf("write to partition %d: %w", c.Partition, err)
			}
		}
		if calls = again; len(calls) == 0 {
			break
		}
		if w.progress.fail(reason); !backoff.Pause(ctx, commandPause) {
			return ctx.Err()
		}
	}
	return nil
}

// begin starts the load of a table in some partitions. It returns their versions for sweep; that of a
// partition without entries is 0.
func (w *writer) begin(ctx context.Context, table int, in []bool) ([]space.Seq, error) {
	id := w.spaces[table]
	b := w.newBatch()
	for p := range in {
		if in[p] {
			b.ops[p] = append(b.ops[p], space.Op{Code: space.OpSweepRows, Space: id, Target: w.reader, Limit: 1})
		}
	}
	results, err := w.commit(ctx, b, func(p int, at *position) bool {
		if in[p] {
			at.loaded = slices.DeleteFunc(at.loaded, func(x space.ID) bool { return x == id })
		}
		return in[p]
	})
	if err != nil {
		return nil, err
	}
	versions := make([]space.Seq, len(in))
	for p := range results {
		if results[p].Count > 0 {
			versions[p] = w.positions[p].version
		}
	}
	return versions, w.dropLetters(ctx, id, in)
}

// dropLetters removes the dead letters of a space in some partitions.
func (w *writer) dropLetters(ctx context.Context, id space.ID, in []bool) error {
	b := w.newBatch()
	for letter, l := range w.dead {
		if l.space == id && in[w.partitionOf([]byte(letter))] {
			w.dropLetter(b, letter)
		}
		if b.most == pageEntries {
			if _, err := w.commit(ctx, b, unchanged); err != nil {
				return err
			}
			b.reset()
		}
	}
	_, err := w.commit(ctx, b, unchanged)
	return err
}

// sweep removes the entries of a table that have not been written since begin returned versions.
func (w *writer) sweep(ctx context.Context, table int, versions []space.Seq) error {
	from, versions := make([]uint64, len(versions)), slices.Clone(versions)
	for slices.Max(versions) > 0 {
		b := w.newBatch()
		for p, version := range versions {
			if version > 0 {
				b.ops[p] = append(b.ops[p], space.Op{
					Code: space.OpSweepRows, Space: w.spaces[table], Target: w.reader, Match: version, Limit: pageEntries, Value: binary.AppendUvarint(nil, from[p]),
				})
			}
		}
		results, err := w.commit(ctx, b, unchanged)
		if err != nil {
			return err
		}
		for p := range results {
			if from[p] = uint64(results[p].Version); results[p].Count < pageEntries {
				versions[p] = 0
			}
		}
	}
	return nil
}

// finish lists a table as loaded in some partitions.
func (w *writer) finish(ctx context.Context, table int, in []bool) error {
	_, err := w.commit(ctx, w.newBatch(), func(p int, at *position) bool {
		if in[p] {
			at.loaded = append(at.loaded, w.spaces[table])
		}
		return in[p]
	})
	return err
}

// empty removes all entries of a table from some partitions, and leaves it unloaded there.
func (w *writer) empty(ctx context.Context, table int, in []bool) error {
	versions, err := w.begin(ctx, table, in)
	if err != nil {
		return err
	}
	return w.sweep(ctx, table, versions)
}

// advance returns the argument of commit that moves partitions to a position: those that get rows
// from a batch, or all if b is nil.
func advance(to source.Position, b *batch) func(int, *position) bool {
	return func(p int, at *position) bool {
		if at.at >= to || b != nil && len(b.ops[p]) == 0 {
			return false
		}
		at.at = to
		return true
	}
}
