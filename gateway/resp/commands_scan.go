package resp

import (
	"errors"
	"strconv"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// SCAN, KEYS and DBSIZE: commands that go through a database.
//
// A cursor of SCAN is a place in the order in which entries are kept: the
// partition and, within it, the order number of the next entry, which each entry
// has from its first write to its removal. So a cursor needs nothing kept for it,
// may be continued on any member and after a change of leaders, and:
//
//   - a key that is there from the beginning of a scan to its end is returned
//     exactly once;
//   - a key that is removed and written again meanwhile may be returned twice;
//   - a key that appears or goes meanwhile may or may not be returned.
//
// Pages are read from the leaders, so a scan sees every write answered before it
// began.
//
// A cursor is below 2^52, because some clients read it as a float, which is exact up to
// 2^53. In partition 0 it is the order number. In others it is the order number times
// the number of partitions, plus the partition, behind a mark. Version 0.1.0-dev has
// the partition in front of the order number instead, in up to 64 bits. Such a cursor is
// continued, and given for an order number that does not fit behind the mark. A member
// of that version continues a marked one in partition 1: it repeats keys and leaves out
// none.

const (
	cursorOrderBits = 52      // of a cursor with the partition in front
	cursorMark      = 1 << 51 // what is below it stands behind the mark
	// scanCount is COUNT if none is given, and scanMaxCount the most of it that is
	// heeded: a page carries whole entries from the partitions.
	scanCount    = 10
	scanMaxCount = 10_000
	// wholePage is the page of commands that go through all of a database.
	wholePage = 1000
)

func scanActions() map[string]commandAction {
	return map[string]commandAction{
		"dbsize": {standalone: dbSize},
		"keys":   {standalone: keys},
		"scan":   {standalone: scan},
	}
}

// cursorOf returns the number of a place in a grid of so many partitions; 0 is both the
// beginning and the end.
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

// parseScan reads a cursor and options; TYPE is for keys only.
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

// takes reports whether a scan wants an entry.
func (o *scanOptions) takes(e *grid.Entry) bool {
	x := space.Entry{Value: e.Value, Kind: e.Kind}
	if isEmptyHash(&x) || !o.matches(e.Key) {
		return false
	}
	return o.kind == "" || isWord([]byte(o.kind), map[bool]string{false: "STRING", true: "HASH"}[e.Kind == space.KindFields])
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
		entries, mark, done, err := cs.commands.grid.Page(cs.ctx, id, bookmarkOf(o.cursor, partitions), o.count)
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

// size returns the number of keys of a database, without going through them. A
// hash that has lost its last field counts until it is removed, a moment later.
func (cs *connState) size(db int) (int64, error) {
	id, err := cs.spaceOf(db)
	switch {
	case errors.Is(err, space.ErrNotFound):
		return 0, nil
	case err != nil:
		return 0, err
	}
	return cs.commands.grid.CountAll(cs.ctx, id)
}

// each calls visit for the entries of a database.
func (cs *connState) each(db int, visit func(*grid.Entry)) error {
	id, err := cs.spaceOf(db)
	switch {
	case errors.Is(err, space.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	from := grid.Bookmark{}
	for done := false; !done; {
		var entries []grid.Entry
		var err error
		if entries, from, done, err = cs.commands.grid.Page(cs.ctx, id, from, wholePage); err != nil {
			return err
		}
		for i := range entries {
			visit(&entries[i])
		}
	}
	return nil
}
