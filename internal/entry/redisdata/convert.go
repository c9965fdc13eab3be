package redisdata

import (
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// An operation takes elements until it has chunkElements, or more than chunkBytes. The latter is the size of an entry, so
// a hash that is cut would not have fitted into one.
const (
	chunkElements = 16384
	chunkBytes    = space.MaxValueBytes
)

// ErrEmpty means that a value has no elements. Only a stream can exist without any.
var ErrEmpty = errors.New("redisdata: the value has no elements")

// Step is one of the operations that write a key. The caller sets its Space and its Lease.
type Step struct {
	Op space.Op
	// Elements is the number of those that Op writes.
	Elements int
	// First and Last say where the step stands among those of its key.
	First, Last bool
}

// Adds reports whether the key must be removed before the step, because that would add to what is there.
func (s *Step) Adds() bool { return s.First && s.Op.Code == space.OpStructure }

// Convert decodes a value, and passes the steps that write it under a key to do, which may keep them. A string or a small
// hash takes one step, and a structure one for about every MiB. The key is not checked.
//
// It fails with ErrEmpty, with an error of do or of [rdb.Value.Decode], or with an *rdb.UnsupportedError if the database
// cannot hold the value. Some steps may have been passed on by then, but never the last one.
func (db *Database) Convert(key []byte, v rdb.Value, do func(Step) error) error {
	c := converter{db: db, key: key, kind: v.Kind, do: do}
	state, err := v.Decode(c.add)
	switch {
	case err != nil:
		return err
	case v.Kind == rdb.String:
		return c.write(space.KindBytes, c.chunk[0].Value)
	case len(c.chunk) == 0 && v.Kind != structure.Stream:
		return ErrEmpty
	case v.Kind == structure.Map && !c.begun && !c.needsMap:
		fields := structure.AppendFields(nil, c.chunk)
		if len(fields) > space.MaxValueBytes {
			break
		}
		if !msgp.IsCanonical(fields) {
			return fmt.Errorf("%w: a hash has a field twice", rdb.ErrDamaged)
		}
		if limit := int(HashLimit(&db.Def, db.Level)); limit == 0 || !structure.Outgrown(fields, limit) {
			return c.write(space.KindFields, fields)
		}
	}
	return c.load(state, true)
}

// converter collects the elements of one value into chunks.
type converter struct {
	db    *Database
	key   []byte
	kind  structure.Kind
	do    func(Step) error
	chunk []structure.Element
	bytes int
	begun bool // a step has been passed on
	// needsMap says that a hash has a name that an entry of fields cannot have.
	needsMap bool
}

func (c *converter) add(x structure.Element) error {
	if c.kind == structure.Map && (len(x.ID) == 0 || len(x.ID) > space.MaxKeyBytes) {
		// As for HSET: queries do not see the fields of a map, so the database must allow that for any large hash.
		if c.needsMap = true; HashLimit(&c.db.Def, c.db.Level) != structure.SmallHash {
			return rdb.Unsupportedf("it has a field whose name has %d bytes, not 1 to %d", len(x.ID), space.MaxKeyBytes)
		}
	}
	if len(c.chunk) == chunkElements || c.bytes > chunkBytes {
		if err := c.load(structure.StreamState{}, false); err != nil {
			return err
		}
	}
	c.chunk, c.bytes = append(c.chunk, x), c.bytes+len(x.ID)+len(x.Value)
	return nil
}

// write passes on the only step of an entry that is no structure.
func (c *converter) write(kind space.Kind, value []byte) error {
	op, def := space.Op{Code: space.OpWrite, Kind: kind, Key: c.key, Value: value}, &c.db.Def
	if def.Shape == space.ShapeBytes && kind != space.KindBytes || def.Shape == space.ShapeFields && kind != space.KindFields {
		return rdb.Unsupportedf("space %q holds only %s", def.Name, def.Shape)
	}
	err := declared.Conform(def, &op)
	if err == nil {
		err = def.CheckMode(&op)
	}
	if err != nil {
		return unsupported(err)
	}
	return c.do(Step{Op: op, Elements: 1, First: true, Last: true})
}

// load passes on the chunk as a step of a structure.
func (c *converter) load(state structure.StreamState, last bool) error {
	if c.db.Level < space.LevelStructures {
		return rdb.Unsupportedf("a %s needs a grid at level %d", c.kind, space.LevelStructures)
	}
	if err := c.db.Def.CheckStructures(); err != nil {
		return unsupported(err)
	}
	var request structure.Request
	if c.kind == structure.List {
		push := &structure.Push{Values: make([][]byte, len(c.chunk))}
		for i, x := range c.chunk {
			push.Values[i] = x.Value
		}
		request = push
	} else {
		root := structure.Root{Elements: state.Len, StreamState: state}
		request = &structure.Load{Kind: c.kind, Elements: c.chunk, Root: root.Append(nil, c.kind)}
	}
	step := Step{Op: structop.Op(c.key, request), Elements: len(c.chunk), First: !c.begun, Last: last}
	c.chunk, c.bytes, c.begun = c.chunk[:0], 0, true
	return c.do(step)
}

// unsupported returns the refusal of a definition without its advice, which is about single writes.
func unsupported(err error) error {
	if e, ok := errors.AsType[*space.Error](err); ok && e.Detail != "" {
		return rdb.Unsupportedf("%s", e.Detail)
	}
	return rdb.Unsupportedf("%v", err)
}
