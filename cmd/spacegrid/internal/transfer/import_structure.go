package transfer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

// elementsInARow is how many elements count as one row of a batch.
const elementsInARow = 16

// structureLine is a line of a structure: its entry, or some of its elements.
type structureLine struct {
	root *structure.Root // nil in a line of elements
	load structure.Load
}

// continues reports whether a line adds elements to the entry of an earlier one.
func (l *entryLine) continues() bool { return l.structure != nil && l.structure.root == nil }

// parseStructureLine reads a line of a structure. ok is false for other lines.
func parseStructureLine(text []byte) (l entryLine, ok bool, err error) {
	var v struct {
		Key      json.RawMessage   `json:"$key"`
		Kind     string            `json:"$structure"`
		Elements []json.RawMessage `json:"elements"`
	}
	if !bytes.Contains(text, []byte(lineStructure)) || json.Unmarshal(text, &v) != nil || v.Key == nil || v.Kind == "" {
		return l, false, nil //nolint:nilerr // it is read as fields
	}
	if l.key, err = parseLineKey(v.Key); err != nil {
		return l, true, err
	}
	if l.kind, err = structjson.ParseKind(v.Kind); err != nil {
		return l, true, err
	}
	x, root := &structureLine{}, structure.Root{}
	if v.Elements == nil {
		x.root = &root
		root, err = structjson.ParseRoot(l.kind, text)
	}
	x.load.Kind, x.load.Elements = structure.Kind(l.kind), make([]structure.Element, len(v.Elements))
	for i := 0; i < len(v.Elements) && err == nil; i++ {
		if x.load.Elements[i], err = structjson.ParseElement(l.kind, v.Elements[i]); err != nil {
			err = fmt.Errorf("element %d: %w", i+1, err)
		}
	}
	if x.load.Root = root.Append(nil, x.load.Kind); err == nil {
		err = structure.Validate(&x.load)
	}
	l.structure, l.value = x, structure.Encode(nil, &x.load)
	return l, true, err
}

// openStructure is the structure whose elements an import is reading. It notices a file that is cut or reordered.
type openStructure struct {
	key     []byte
	kind    space.Kind
	missing int
}

// follow takes the next line of a structure.
func (o *openStructure) follow(def *space.Definition, l *entryLine) error {
	if l.continues() {
		if !bytes.Equal(l.key, o.key) || l.kind != o.kind {
			return errors.New("these elements do not follow the line of their structure")
		}
		o.missing -= len(l.structure.load.Elements)
		return nil
	}
	if err := def.CheckStructures(); err != nil {
		return err
	}
	*o = openStructure{l.key, l.kind, l.structure.root.Elements}
	return nil
}

// end fails if the structure lacks elements. Its error is not one of a row, so --skip-bad does not pass over it.
func (o *openStructure) end() error {
	was := *o
	if *o = (openStructure{}); was.missing > 0 {
		return fmt.Errorf("the %s %q is incomplete: %d of its elements are missing from the file", structjson.Name(was.kind), was.key, was.missing)
	}
	return nil
}

// add adds the operations of a row to a batch, and returns the index of the one whose result counts. A structure
// replaces the entry under its key.
func (l *entryLine) add(b *grid.Batch, id space.ID) (at int) {
	if l.structure == nil {
		return b.Do(space.Op{Code: space.OpWrite, Space: id, Kind: l.kind, Key: l.key, Value: l.value})
	}
	if !l.continues() {
		b.Do(space.Op{Code: space.OpTake, Space: id, Key: l.key})
	}
	return b.Do(space.Op{Code: space.OpStructure, Space: id, Key: l.key, Value: l.value})
}

// weight is how many rows a line counts as in a batch. A command changes a limited number of elements.
func (l *entryLine) weight() int {
	if l.structure == nil {
		return 1
	}
	return 1 + len(l.structure.load.Elements)/elementsInARow
}
