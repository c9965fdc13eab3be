package access

import "github.com/spacegrid/spacegrid/grid/space"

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
	return c.ops(command.Ops, false)
}
