package live

import (
	"encoding/base64"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

// AppendSnapshotEntry appends one entry or element of a snapshot. Its version is the number
// of the change that made it.
func AppendSnapshotEntry(dst []byte, e *grid.Event) ([]byte, error) {
	dst = appendPosition(append(dst, '{'), e)
	dst = AppendKind(AppendKey(append(dst, `,"key":`...), e.Entry.Key), e.Entry.Kind)
	if e.Kind == grid.SnapshotElement {
		return append(appendEventElement(dst, e), '}'), nil
	}
	dst, err := AppendEntryValue(append(dst, `,"value":`...), &e.Entry)
	return append(dst, '}'), err
}

// eventWords are the protocol's names for the kinds of change.
var eventWords = map[grid.EventKind]string{
	grid.Written: "written", grid.Updated: "updated", grid.Removed: "removed", grid.Matched: "matched",
	grid.Unmatched: "unmatched", grid.Claimed: "claimed", grid.Released: "released", grid.Dropped: "dropped",
	grid.ElementPut: "element_put", grid.ElementRemoved: "element_removed", grid.ElementsRemoved: "elements_removed",
}

// AppendEvent appends one change. It omits the new value if the entry was removed or hidden, or has
// stopped matching. It includes the old value if before is set.
func AppendEvent(dst []byte, e *grid.Event, before bool) ([]byte, error) {
	dst = slices.Grow(dst, 2*frameMargin+len(e.Entry.Key)+len(e.Entry.Value)*4/3)
	dst = append(append(append(dst, `{"op":"`...), eventWords[e.Kind]...), `",`...)
	dst = appendPosition(dst, e)
	if e.Kind == grid.Dropped {
		return append(dst, '}'), nil
	}
	dst = AppendKey(append(dst, `,"key":`...), e.Entry.Key)
	dst = appendEventElement(AppendKind(dst, e.Entry.Kind), e)
	if e.Previous != 0 {
		dst = strconv.AppendUint(append(dst, `,"previous":`...), uint64(e.Previous), 10)
	}
	if e.Cause != "" {
		dst = append(append(append(dst, `,"cause":"`...), e.Cause...), '"')
	}
	var err error
	switch e.Kind {
	case grid.Written, grid.Updated, grid.Matched, grid.Released:
		dst, err = AppendEntryValue(append(dst, `,"value":`...), &e.Entry)
	}
	if before && e.Before.Value != nil && err == nil {
		dst, err = AppendEntryValue(append(dst, `,"before":`...), &e.Before)
	}
	if e.More {
		dst = append(dst, `,"more":true`...)
	}
	return append(dst, '}'), err
}

// appendPosition appends an event's position, including the space if the event names one.
func appendPosition(dst []byte, e *grid.Event) []byte {
	if e.Space != "" {
		dst = append(strconv.AppendQuote(append(dst, `"space":`...), e.Space), ',')
	}
	dst = strconv.AppendUint(append(dst, `"partition":`...), uint64(e.Partition), 10)
	return strconv.AppendUint(append(dst, `,"seq":`...), uint64(e.Seq), 10)
}

// AppendEntryValue appends an entry's value: an object of fields, the description of a structure, or the
// reserved object that stands for bytes. Fields that look like the latter are
// told apart by the JSON bridge.
func AppendEntryValue(dst []byte, e *grid.Entry) ([]byte, error) {
	if e.Kind.IsStructure() {
		return structjson.AppendRoot(dst, e.Kind, e.Value), nil
	}
	if e.Kind == grid.Bytes {
		dst = append(dst, `{"$bytes":"`...)
		dst = base64.StdEncoding.AppendEncode(dst, e.Value)
		return append(dst, `"}`...), nil
	}
	return msgp.AppendJSON(dst, e.Value)
}

// AppendKey appends a key as JSON: a string, or the reserved object for text
// that is not UTF-8.
func AppendKey(dst, key []byte) []byte {
	out, err := msgp.AppendJSON(dst, msgp.AppendString(nil, key))
	if err != nil {
		panic("live: a key has no JSON: " + err.Error())
	}
	return out
}

// AppendKind appends the member "kind", if an entry is a structure.
func AppendKind(dst []byte, kind grid.Kind) []byte {
	if !kind.IsStructure() {
		return dst
	}
	return strconv.AppendQuote(append(dst, `,"kind":`...), structjson.Name(kind))
}

// appendEventElement appends the member "element", if an event has one.
func appendEventElement(dst []byte, e *grid.Event) []byte {
	x := e.Element
	if x == nil {
		return dst
	}
	if dst = append(dst, `,"element":`...); e.Kind == grid.ElementPut || e.Kind == grid.SnapshotElement {
		return structjson.AppendElement(dst, e.Entry.Kind, structure.Element{ID: x.ID, Value: x.Value})
	}
	return structjson.AppendRemoval(dst, e.Entry.Kind, x.ID, x.Through)
}
