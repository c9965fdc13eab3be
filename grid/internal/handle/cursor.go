package handle

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Cursor is a watcher's position. It is opaque text that is valid on any member.
type Cursor string

// Cursor formats: for one space, and for several or all.
const (
	cursorOfOne     = 1
	cursorOfSeveral = 2
)

var cursorTable = crc32.MakeTable(crc32.Castagnoli)

// cursor encodes the positions in all partitions. It returns "" if one of them is unknown.
func (w *Watcher) cursor(ids []space.ID, places []watchPosition) Cursor {
	if slices.ContainsFunc(places, func(x watchPosition) bool { return !x.known }) {
		return ""
	}
	b := appendCursorScope(make([]byte, 0, 2<<10), ids, w.scope.all)
	b = binary.AppendUvarint(b, uint64(len(places)))
	for p := range places {
		x := &places[p].at
		b = append(b, x.History[:]...)
		b = binary.AppendUvarint(b, uint64(x.Seq))
	}
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, cursorTable))
	return Cursor(base64.RawURLEncoding.EncodeToString(b))
}

// appendCursorScope appends the spaces that a cursor covers.
func appendCursorScope(b []byte, ids []space.ID, all bool) []byte {
	if !all && len(ids) == 1 {
		return binary.AppendUvarint(append(b, cursorOfOne), uint64(ids[0]))
	}
	b = append(b, cursorOfSeveral, 0)
	if all {
		b[len(b)-1] = 1
	}
	b = binary.AppendUvarint(b, uint64(len(ids)))
	for _, id := range ids {
		b = binary.AppendUvarint(b, uint64(id))
	}
	return b
}

// decode parses a cursor for the given sorted spaces into one position per partition. A cursor for
// all spaces stays valid while every space that it lists exists, even if others have been created.
func (c Cursor) decode(ids []space.ID, all bool, places []watchPosition) error {
	bad := &space.Error{Code: space.CodeInvalid, Detail: "this is not a cursor of this space", Hint: "begin with a snapshot"}
	b, err := base64.RawURLEncoding.DecodeString(string(c))
	const sum, history = 4, len(space.History{})
	if err != nil || len(b) < 1+sum {
		return bad
	}
	r := cursorReader{b: b[:len(b)-sum]}
	if binary.LittleEndian.Uint32(b[len(r.b):]) != crc32.Checksum(r.b, cursorTable) {
		return bad
	}
	has, ofAll := r.scope()
	if ofAll != all || !all && !slices.Equal(has, ids) || r.next() != uint64(len(places)) {
		return bad
	}
	for _, id := range has {
		if _, there := slices.BinarySearch(ids, id); !there {
			return bad
		}
	}
	for p := range places {
		if len(r.b) < history+1 {
			return bad
		}
		var x space.Position
		copy(x.History[:], r.b)
		r.b = r.b[history:]
		x.Seq = space.Seq(r.next())
		places[p] = watchPosition{at: x, known: true}
	}
	if len(r.b) != 0 {
		return bad
	}
	return nil
}

// cursorReader parses a cursor. Missing data reads as zero.
type cursorReader struct{ b []byte }

func (r *cursorReader) next() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b = nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

// scope reads what appendCursorScope wrote. It returns no spaces for an unknown format.
func (r *cursorReader) scope() (ids []space.ID, all bool) {
	switch r.next() {
	case cursorOfOne:
		return []space.ID{space.ID(r.next())}, false
	case cursorOfSeveral:
		all = r.next() == 1
		for n := r.next(); n > 0 && len(r.b) > 0; n-- {
			ids = append(ids, space.ID(r.next()))
		}
	}
	return ids, all
}
