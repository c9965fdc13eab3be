package resp

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// SCAN, KEYS and DBSIZE: commands that cover a whole database.
//
// A SCAN cursor is a position in storage order: a partition, and the order number of the next entry
// in it. An entry keeps its order number from its first write until its removal. Cursors are
// therefore stateless, and remain valid on any member and after a leader change. They guarantee
// that:
//
//   - a key that exists throughout the scan is returned exactly once;
//   - a key that is removed and written again during the scan may be returned twice;
//   - a key that is added or removed during the scan may or may not be returned.
//
// Pages are read from the leaders, so a scan sees every write that was acknowledged before it
// began.
//
// Cursors stay below 2^52, because some clients parse them as floats, which are exact up to 2^53.
// In partition 0 the cursor is the order number. In other partitions it is order*partitions +
// partition, with the cursorMark bit set.
//
// Version 0.1.0-dev puts the partition in the high bits instead, and uses up to 64 bits. Such
// cursors are still accepted, and are issued for an order number that does not fit below the mark.
// A member of that version resumes a marked cursor in partition 1, so it repeats keys but skips
// none.

const (
	cursorOrderBits = 52      // in a cursor with the partition in the high bits
	cursorMark      = 1 << 51 // flags a cursor with order and partition in the lower bits
	// scanCount is the default COUNT. scanMaxCount caps COUNT, because a page transfers whole
	// entries from the partitions.
	scanCount    = 10
	scanMaxCount = 10_000
	// wholePage is the page size for commands that iterate over a whole database.
	wholePage = 1000
	// pageLease is for how long the read of one such page keeps other iterations waiting.
	pageLease = 100 * time.Millisecond
)

func scanActions() map[string]commandAction {
	return map[string]commandAction{
		"dbsize": {standalone: dbSize, onOverlay: dbSize},
		"keys":   {standalone: keys, onOverlay: keys},
		"scan":   {standalone: scan, onOverlay: scan},
	}
}

// cursorOf encodes a bookmark as a cursor. Cursor 0 means both the start and the end of a scan.
func cursorOf(b grid.Bookmark, partitions int) uint64 {
	n, p := uint64(partitions), uint64(b.Partition)
	switch {
	case p == 0 && b.Order < cursorMark:
		return b.Order
	case b.Order < cursorMark/n:
		return cursorMark | (b.Order*n + p)
	case b.Order >= 1<<cursorOrderBits || p == 0 || p >= 1<<(64-cursorOrderBits):
		panic("resp: an order number does not fit into a cursor")
	}
	return p<<cursorOrderBits | b.Order
}

func bookmarkOf(cursor uint64, partitions int) grid.Bookmark {
	n := uint64(partitions)
	if p := cursor >> cursorOrderBits; p > 0 || cursor < cursorMark {
		return grid.Bookmark{Partition: space.PartitionID(p), Order: cursor & (1<<cursorOrderBits - 1)}
	}
	cursor -= cursorMark
	return grid.Bookmark{Partition: space.PartitionID(cursor % n), Order: cursor / n}
}

// scanOptions are the arguments of SCAN and HSCAN.
type scanOptions struct {
	cursor uint64
	glob   *Glob // nil: everything
	count  int
	kind   string // of TYPE; empty: every type
}

func (o *scanOptions) matches(name []byte) bool { return o.glob == nil || o.glob.Match(name) }

// parseScan parses a cursor and options. TYPE is allowed only if ofKeys is set.
func parseScan(args [][]byte, ofKeys bool) (o scanOptions, refusal string) {
	cursor, err := strconv.ParseUint(string(args[0]), 10, 64)
	if err != nil {
		return o, "ERR invalid cursor"
	}
	o.cursor, o.count = cursor, scanCount
	for i := 1; i < len(args); i += 2 {
		if i+1 == len(args) {
			return o, textSyntax
		}
		switch {
		case isWord(args[i], "COUNT"):
			n, ok := integer(args[i+1])
			if !ok {
				return o, textNotInteger
			}
			if n < 1 {
				return o, textSyntax
			}
			o.count = int(min(n, scanMaxCount))
		case isWord(args[i], "MATCH"):
			o.glob = CompileGlob(args[i+1])
		case ofKeys && isWord(args[i], "TYPE"):
			o.kind = string(args[i+1])
		default:
			return o, textSyntax
		}
	}
	return o, ""
}

// takes reports whether an entry passes the scan's filters.
func (o *scanOptions) takes(e *grid.Entry) bool {
	x := space.Entry{Value: e.Value, Kind: e.Kind}
	if isEmptyHash(&x) || !o.matches(e.Key) {
		return false
	}
	return o.kind == "" || strings.EqualFold(o.kind, kindNames[e.Kind].typeName)
}

func scan(cs *connState, c Command) {
	o, refusal := parseScan(c.Args[1:], true)
	if refusal != "" {
		cs.error(refusal)
		return
	}
	var page []grid.Entry
	next := uint64(0)
	id, err := cs.spaceOf(cs.session.DB())
	switch {
	case err == nil:
		partitions := cs.commands.grid.Partitions()
		entries, mark, done, err := cs.page(id, bookmarkOf(o.cursor, partitions), o.count)
		if err != nil {
			cs.fail(err)
			return
		}
		page = entries
		if !done {
			next = cursorOf(mark, partitions)
		}
	case !errors.Is(err, space.ErrNotFound):
		cs.fail(err)
		return
	}
	kept := page[:0]
	for i := range page {
		if o.takes(&page[i]) {
			kept = append(kept, page[i])
		}
	}
	cs.out.Array(2)
	cs.out.BulkString(strconv.FormatUint(next, 10))
	cs.out.Array(len(kept))
	for _, e := range kept {
		cs.out.Bulk(e.Key)
	}
}

func keys(cs *connState, c Command) {
	o := scanOptions{glob: CompileGlob(c.Args[1])}
	var found [][]byte
	err := cs.each(cs.session.DB(), func(e *grid.Entry) {
		if o.takes(e) {
			found = append(found, e.Key)
		}
	})
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Array(len(found))
	for _, key := range found {
		cs.out.Bulk(key)
	}
}

func dbSize(cs *connState, _ Command) {
	n, err := cs.size(cs.session.DB())
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Int(n)
}

// size returns the number of keys in a database without scanning it. A hash that has just lost its
// last field is counted until it is removed.
func (cs *connState) size(db int) (int64, error) {
	id, err := cs.spaceOf(db)
	switch {
	case errors.Is(err, space.ErrNotFound):
		return 0, nil
	case err != nil:
		return 0, err
	}
	return cs.countKeys(id)
}

// each calls visit for the entries of a database. It is long work, and ends if the client has given up.
func (cs *connState) each(db int, visit func(*grid.Entry)) error {
	id, err := cs.spaceOf(db)
	switch {
	case errors.Is(err, space.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	var slice admission.Slice
	defer slice.End()
	from := grid.Bookmark{}
	for done := false; !done; {
		var entries []grid.Entry
		err := cs.commands.scans.Begin(cs.ctx, &slice)
		if err != nil || !cs.gaveUp().IsZero() {
			return errors.Join(grid.ErrUnavailable, err)
		}
		if entries, from, done, err = cs.page(id, from, wholePage); err != nil {
			return err
		}
		for i := range entries {
			visit(&entries[i])
		}
	}
	return nil
}
