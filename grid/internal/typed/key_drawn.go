package typed

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// maxDraws limits the ids that one write tries. Each skips twice as many as the one before, so they cover all of int64.
const maxDraws = 62

// IDWish says where an id may come from. The zero value asks the sequence of the space's table.
type IDWish struct {
	// Counter asks the grid's own counter if the space has no reader, for an id greater than Above.
	Counter bool  `json:"counter,omitempty"`
	Above   int64 `json:"above,omitempty"`
	// IfSequence asks for the id 0 instead of an error if the table has no sequence.
	IfSequence bool `json:"if_sequence,omitempty"`
}

// KeySource gives a codec the keys for new entries.
type KeySource struct {
	// ID returns an id that nobody else gets.
	ID func(IDWish) (int64, error)
	// UUID returns the text of a random UUID.
	UUID func() string
}

// auto reads the tag option auto.
func (x *layoutField) auto() error {
	switch zero := reflect.Zero(x.f.Type); {
	case !slices.Contains(x.options, "key"):
		return x.refuse("write key,auto", "the option auto is for a key field")
	case !zero.CanInt() && !zero.CanUint() && zero.Kind() != reflect.String && !holdsUUID(x.f.Type):
		return x.refuse("it is for an integer, a UUID or a string", "the option auto does not apply to %s", x.f.Type)
	}
	return x.assignRole(&x.l.auto, new(string), "drawn key", true, "")
}

// holdsUUID reports whether a type reads the text of a UUID.
func holdsUUID(t reflect.Type) bool {
	v, ok := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(t))
	return ok && gocodec.TextKey(t) && v.UnmarshalText([]byte("00000000-0000-4000-8000-000000000000")) == nil
}

// Counts reports whether the grid's own counter gives the ids of a space, whose definition may be nil.
func (l *Layout) Counts(current *space.Definition) bool {
	return l.auto >= 0 && (current == nil || current.Source.Number == 0)
}

// Draws reports whether a write of v with these options has to go through WriteDrawn, which draws or refuses a zero in its key.
// One that needs an existing entry does not.
func (c *Codec) Draws(current *space.Definition, v any, options []WriteOption) bool {
	if z := c.zeroKeyOf(current, v); !z.drawn.IsValid() && z.refused == "" {
		return false
	}
	var op space.Op
	for _, o := range options {
		o(&op)
	}
	return op.Mode != space.ModeUpdate && op.Match == 0
}

// WriteDrawn gives v a key if it needs one, and calls write. If drawn is true, write must fail with ErrExists where an entry
// has that key. Somebody may have chosen it without the grid's counter, so WriteDrawn then probes for a free one, with
// exponential steps. A table's sequence is not moved for that. After a refusal the key is zero again.
func (c *Codec) WriteDrawn(current *space.Definition, v any, from KeySource, write func(drawn bool) error) (err error) {
	z := c.zeroKeyOf(current, v)
	if z.refused != "" {
		return c.errZeroKey(z.refused)
	}
	f := z.drawn
	if !f.IsValid() {
		return write(false)
	}
	wish := IDWish{Counter: c.Counts(current), IfSequence: z.ifSequence}
	for draws := range maxDraws {
		var id int64
		if id, err = c.draw(f, from, wish); err == nil {
			err = write(!f.IsZero())
		}
		if !wish.Counter || !errors.Is(err, space.ErrExists) {
			break
		}
		wish.Above = probeAbove(id, draws)
	}
	if _, refused := errors.AsType[*space.Error](err); refused {
		f.SetZero()
	}
	return err
}

// probeAbove returns where the search for a free id goes on, after some draws of which the last has given a taken one.
func probeAbove(id int64, draws int) int64 { return id + min(1<<draws-1, 1<<maxDraws-id) }

// DrawFree returns an id without writing. If it is from the grid's counter, it skips the keys that writers have chosen, as
// WriteDrawn does. read must fail with ErrNotFound for a free id.
func DrawFree(wish IDWish, draw func(IDWish) (int64, error), read func(id int64) error) (int64, error) {
	for draws := range maxDraws {
		id, err := draw(wish)
		if err != nil || !wish.Counter {
			return id, err
		}
		if err := read(id); errors.Is(err, space.ErrNotFound) {
			return id, nil
		} else if err != nil {
			return 0, err
		}
		wish.Above = probeAbove(id, draws)
	}
	return 0, space.ErrExists
}

// draw sets a key field, and returns its id, or 0 for a UUID.
func (l *Layout) draw(f reflect.Value, from KeySource, wish IDWish) (int64, error) {
	switch {
	case f.Kind() == reflect.String:
		f.SetString(from.UUID())
		return 0, nil
	case !f.CanInt() && !f.CanUint():
		return 0, f.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(from.UUID()))
	}
	id, err := from.ID(wish)
	switch {
	case err != nil:
		return 0, err
	case f.CanInt() && !f.OverflowInt(id):
		f.SetInt(id)
	case f.CanUint() && id >= 0 && !f.OverflowUint(uint64(id)):
		f.SetUint(uint64(id))
	default:
		return 0, &space.Error{
			Code: space.CodeRange, Detail: fmt.Sprintf("the drawn id %d does not fit the key of %s, of type %s", id, l.GoType, f.Type()),
			Hint: "nothing was written; make the field an int64",
		}
	}
	return id, nil
}
