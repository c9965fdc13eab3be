package access

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A reservation of a unique value has the key of the entry that holds it. A user's transaction checks its own constraints, so
// without any rule for private.ReservationSpace the user may:
//
//   - read a reservation whose holder the user may read, and check any in a space of which the user may read some;
//   - write one in a commit that has checked it, if the user may write the new holder.

// ReservedFor returns the space for which a key of private.ReservationSpace reserves a value, or 0.
func ReservedFor(key []byte) space.ID {
	number, _, _ := bytes.Cut(key, []byte(":"))
	id, _ := strconv.ParseUint(string(number), 10, 32)
	return space.ID(id)
}

// usesReservations reports whether a user's transactions may need the definition of the named space for unique constraints.
func (rules Rules) usesReservations(name string) bool {
	return name == private.ReservationSpace && slices.ContainsFunc(rules, func(r Rule) bool { return r.Right.IsLevel() && r.Right >= Take })
}

// reservedIn returns the space for which a key reserves a value. It is nil unless the key is a reservation, and the user has
// no rule that allows the level on all of those.
func (c *Checker) reservedIn(level Right, id space.ID, key []byte) *space.Definition {
	if id != c.id || id == 0 {
		if _, err := c.Space(id); err != nil {
			return nil
		}
	}
	if level <= c.whole || c.name != private.ReservationSpace {
		return nil
	}
	def, _ := c.spaces.SpaceByID(ReservedFor(key))
	return def
}

// Lookup is Key for a read whose result the caller passes to Found before the user gets it.
func (c *Checker) Lookup(id space.ID, key []byte) error {
	if def := c.reservedIn(Read, id, key); def != nil {
		return c.who.Check(Need{Right: Read, Name: def.Name, Some: true})
	}
	return c.Key(Read, id, key)
}

// Found checks the right to see the value that a Lookup has found, which is empty if it has found none.
func (c *Checker) Found(id space.ID, key, value []byte) error {
	def := c.reservedIn(Read, id, key)
	if def == nil || len(value) == 0 || c.who.May(Need{Right: Read, Name: def.Name, Key: value}) == nil {
		return nil
	}
	err := c.who.lacks("reading the entry of space " + strconv.Quote(def.Name) + " that has the same unique value") // without its key
	c.who.Audit("read a reservation of "+def.Name, err)
	return err
}

// WithholdHolders removes from the reply to a request for locks the reservations that the user may not see, and reports whether
// there were any. They look as if they had not fitted into the reply, so the user's transaction reads them by key.
func (c *Checker) WithholdHolders(ops []space.Op, reply *space.Reply) (changed bool) {
	for i := range min(len(ops), len(reply.Results)) {
		if r := &reply.Results[i]; len(r.Entries) > 0 && c.Found(ops[i].Space, ops[i].Key, r.Entries[0].Value) != nil {
			*r, changed = space.Result{Code: space.CodeTooLarge}, true
		}
	}
	return changed
}

// reservationOp checks the operation at a position, which needs a level on a reservation. Unless a transaction uses it in this
// way, that takes a rule for the space of reservations.
func (c *Checker) reservationOp(ops []space.Op, i int, level Right, commits bool) error {
	switch o := &ops[i]; {
	case isCheck(o), o.Code == space.OpRead && ops[0].Code == space.OpLock:
		return c.Lookup(o.Space, o.Key)
	case o.Code == space.OpWrite && commits && o.Flags&space.FlagReturn == 0 && o.Lease == 0 && len(o.Value) > 0:
		if c.checked == nil {
			c.noteChecked(ops, o.Space)
		}
		if _, checked := c.checked[string(o.Key)]; checked {
			return c.who.Check(Need{Right: Write, Name: c.reservedIn(Write, o.Space, o.Key).Name, Key: o.Value})
		}
	}
	return c.Key(level, ops[i].Space, ops[i].Key)
}

// noteChecked finds the reservations that some operations check.
func (c *Checker) noteChecked(ops []space.Op, reservations space.ID) {
	c.checked = map[string]struct{}{}
	for i := range ops {
		if o := &ops[i]; o.Space == reservations && isCheck(o) {
			c.checked[string(o.Key)] = struct{}{}
		}
	}
}

func isCheck(o *space.Op) bool { return o.Code == space.OpCheck || o.Code == space.OpCheckValue }
