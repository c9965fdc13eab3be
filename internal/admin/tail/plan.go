package tail

import (
	"bytes"
	"encoding/json"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

// The reasons of conflicts.
const (
	reasonWritten = "it has been written since"
	// An equal value does not show that the write has arrived: two different sales take one from the same stock.
	reasonEqual   = "it has been written since, with the lost value"
	reasonDeleted = "it has been deleted or claimed since"
	// Usually a job that has run at both sites.
	reasonBoth    = "it has been deleted or claimed at both sites"
	reasonClaimed = "it has been created and claimed since"
	reasonNoSpace = "its space does not exist"
	reasonShape   = "its space has another shape"
	reasonTorn    = "it was written while a recovery was writing its elements, and has only some of them"
)

// write is a line of an entry, decoded.
type write struct {
	*Entry
	line int
	// kind and value are those of the lost entry, and requests those that change its elements.
	kind     space.Kind
	value    []byte
	requests [][]byte
}

// decodeWrite checks everything about a line that does not depend on the grid.
func decodeWrite(line int, e *Entry) (w write, err error) {
	w = write{Entry: e, line: line}
	switch {
	case len(e.Key) == 0 || len(e.Key) > space.MaxKeyBytes:
		return w, errors.New("the key is empty or too long")
	case e.Fork == nil && e.Lost == nil, e.Fork != nil && e.Fork.Version == 0:
		return w, errors.New("the entry has no version at the fork, and no lost value")
	case len(e.Put)+len(e.Removed) > lineElements:
		return w, errors.New("the line has too many elements")
	case e.Lost == nil:
		return w, nil
	}
	if w.kind, w.value, err = e.Lost.content(); err != nil || !w.kind.IsStructure() {
		return w, err
	}
	put, err := parseElements(w.kind, e.Put)
	if err != nil {
		return w, err
	}
	removed, err := parseElements(w.kind, e.Removed)
	if err != nil {
		return w, err
	}
	for _, request := range elementRequests(structure.Kind(w.kind), w.value, put, removed) {
		if err := structure.Validate(request); err != nil {
			return w, err
		}
		w.requests = append(w.requests, structure.Encode(nil, request))
	}
	return w, nil
}

func parseElements(kind space.Kind, texts []json.RawMessage) (elements []structure.Element, err error) {
	elements = make([]structure.Element, len(texts))
	for i := 0; i < len(texts) && err == nil; i++ {
		elements[i], err = structjson.ParseElement(kind, texts[i])
	}
	return elements, err
}

func elementRequests(kind structure.Kind, root []byte, put, removed []structure.Element) (requests []structure.Request) {
	if len(put) > 0 || kind == structure.Stream {
		requests = append(requests, &structure.Load{Kind: kind, Root: root, Elements: put})
	}
	var ids [][]byte
	for _, x := range removed {
		if at := (structure.Bound{Type: structure.Inclusive, Value: x.ID}); kind == structure.List {
			requests = append(requests, &structure.RemoveRange{Kind: kind, Span: structure.Span{By: structure.ByID, Min: at, Max: at}})
		} else {
			ids = append(ids, x.ID)
		}
	}
	if len(ids) > 0 {
		requests = append(requests, &structure.Remove{Kind: kind, IDs: ids})
	}
	return requests
}

// size returns about how much of a command's operations and bytes the write takes.
func (w *write) size() (ops, size int) {
	const around = 3 // a check, a removal and a renewal
	for _, request := range w.requests {
		size += len(w.Key) + len(request)
	}
	return around + len(w.requests), size + around*len(w.Key) + len(w.value)
}

// current is what the new primary has under a key. The entry's version is 0 if it has none, or if that is hidden by a claim.
type current struct {
	space.Entry
	hidden bool // known only if the fork has no entry
}

// conflict says why the first line of an entry must not be written, or returns "".
func (w *write) conflict(def *space.Definition, is current, now time.Time) string {
	switch {
	case def == nil:
		return reasonNoSpace
	case w.Lost != nil && !fits(def, w.kind):
		return reasonShape
	case is.hidden:
		return reasonClaimed
	case w.Fork != nil && is.Version == w.Fork.Version, w.Fork == nil && is.Version == 0:
		return ""
	case is.Version != 0 && w.Lost != nil && !w.kind.IsStructure() && is.Kind == w.kind && bytes.Equal(is.Value, w.value):
		return reasonEqual
	case is.Version != 0:
		return reasonWritten
	case w.Fork.endedBy(now) && (w.deletes(now) || w.Whole || !w.kind.IsStructure()):
		return ""
	case w.Lost == nil:
		return reasonBoth
	}
	return reasonDeleted
}

func fits(def *space.Definition, kind space.Kind) bool {
	if kind.IsStructure() {
		return def.CheckStructures() == nil
	}
	return def.Shape == space.ShapeAny || (def.Shape == space.ShapeFields) == (kind == space.KindFields)
}

// deletes reports whether the entry would not exist now if the tail had not been lost.
func (w *write) deletes(now time.Time) bool { return w.Lost == nil || w.Lost.endedBy(now) }

// ops returns the operations of a line that has no conflict. They fail unless the entry still has the given version. An eventual
// space has no conditions, so there they overwrite what has been written since that version was read.
func (w *write) ops(def *space.Definition, version space.Seq, now time.Time) (ops []space.Op) {
	add := func(op space.Op) {
		op.Space, op.Key = def.ID, w.Key
		ops = append(ops, op)
	}
	if def.Mode != space.Eventual {
		add(space.Op{Code: space.OpCheck, Match: version})
	}
	if version != 0 && (w.deletes(now) || w.Whole && w.Part == 0) {
		add(space.Op{Code: space.OpTake})
	}
	if w.deletes(now) {
		return ops
	}
	lease := space.Forever
	if !w.Lost.Expires.IsZero() {
		lease = w.Lost.Expires.Sub(now)
	}
	if !w.kind.IsStructure() {
		add(space.Op{Code: space.OpWrite, Kind: w.kind, Value: w.value, Lease: lease})
		return ops
	}
	for _, request := range w.requests {
		add(space.Op{Code: space.OpStructure, Value: request, Lease: lease})
	}
	if !w.Whole && w.Part == 0 && (w.Fork == nil || !w.Fork.Expires.Equal(w.Lost.Expires)) {
		add(space.Op{Code: space.OpRenew, Lease: lease})
	}
	return ops
}
