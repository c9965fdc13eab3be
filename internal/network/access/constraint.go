package access

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// WriteUnit is the unit whose handler runs a command as a transaction, so that constraints are checked. A call takes the
// rights of the command's operations. As in SQL, the checks and the actions of foreign keys take none.
const WriteUnit = "(write)"

// Call checks the right to a call of a unit's handler.
func (c *Checker) Call(unit string, request []byte) error {
	if unit != WriteUnit {
		return c.who.Check(Need{Right: Call, Name: unit})
	}
	var command space.Command
	if err := space.DecodeCommand(&command, request); err != nil {
		return err
	}
	return c.Ops(command.Ops)
}

// ReservedFor returns the space for which a key of private.ReservationSpace reserves a value, or 0.
func ReservedFor(key []byte) space.ID {
	number, _, _ := bytes.Cut(key, []byte(":"))
	id, _ := strconv.ParseUint(string(number), 10, 32)
	return space.ID(id)
}

// reservation checks a level on a reservation, which takes that level on some key of its space.
func (c *Checker) reservation(level Right, key []byte) error {
	def, ok := c.spaces.SpaceByID(ReservedFor(key))
	if !ok {
		return c.who.Check(Need{Right: level, Name: private.ReservationSpace, Key: key})
	}
	return c.who.Check(Need{Right: level, Name: def.Name, Some: true})
}

// usesReservations reports whether a user's transactions may need the definition of the named space for unique constraints.
func (rules Rules) usesReservations(name string) bool {
	return name == private.ReservationSpace && slices.ContainsFunc(rules, func(r Rule) bool { return r.Right.IsLevel() && r.Right >= Take })
}
