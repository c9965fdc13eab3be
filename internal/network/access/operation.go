package access

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// OpRule is what an operation takes.
type OpRule struct {
	Right Right
	// Keyed says that it touches only the entry under its key, so that a rule with a prefix will do.
	Keyed bool
}

// OpRules has a row for every operation that a client may send. A claim is settled by its token
// alone, which says nothing of the key: so claims take a right on the whole space. The exception is
// TaskSpace, which all units share: see Keyed, and tasks.go in package guard.
var OpRules = [256]OpRule{
	space.OpRead: {Read, true}, space.OpCheck: {Read, true}, space.OpCheckValue: {Read, true},
	space.OpReadMatch: {Read, false}, space.OpCheckMatch: {Read, false},

	space.OpTake: {Take, true}, space.OpTakeMatch: {Take, false},
	space.OpClaim: {Take, false}, space.OpClaimMatch: {Take, false},
	space.OpAck: {Take, false}, space.OpNack: {Take, false}, space.OpExtend: {Take, false},
	space.OpWake: {Take, false}, space.OpDelay: {Take, false}, space.OpReadJobs: {Read, false},

	space.OpWrite: {Write, true}, space.OpChange: {Write, true}, space.OpRenew: {Write, true}, space.OpStructure: {Write, true},
	space.OpChangeMatch: {Write, false}, space.OpClear: {Write, false},

	// These touch no entry. They name a session or a transaction by a number that is its owner's secret.
	space.OpRespond: {Right: LoggedIn}, space.OpPrepare: {Right: LoggedIn}, space.OpDecide: {Right: LoggedIn},
	space.OpFinish: {Right: LoggedIn}, space.OpStep: {Right: LoggedIn}, space.OpLock: {Right: LoggedIn},
	space.OpCancel: {Right: LoggedIn},
}

// Keyed reports whether a rule with a key prefix will do for an operation on a space.
func Keyed(code space.OpCode, spaceName string) bool {
	return OpRules[code].Keyed || code == space.OpClaim && spaceName == TaskSpace
}

// Spaces knows the spaces by their numbers.
type Spaces interface {
	SpaceByID(space.ID) (*space.Definition, bool)
}

// Checker checks the operations of one request, on one goroutine. For all but the first on a
// space that is covered as a whole, that is a comparison of two numbers.
type Checker struct {
	who    *Who
	pass   *Pass
	spaces Spaces

	id    space.ID // of the last operation
	name  string
	whole Right
	// checked has the reservations that the operations being checked validate. It is nil until one of them is met.
	checked map[string]struct{}
}

// Checker returns a Checker with the rights that w has now.
func (w *Who) Checker(spaces Spaces) Checker { return Checker{who: w, pass: w.Pass(), spaces: spaces} }

// Ops returns the first refusal of any of a command's operations.
func (c *Checker) Ops(ops []space.Op) error {
	return c.ops(ops, len(ops) > 0 && ops[0].Code == space.OpPrepare)
}

// Commit is Ops for the checks and writes of a transaction that are not a command yet.
func (c *Checker) Commit(ops []space.Op) error { return c.ops(ops, true) }

func (c *Checker) ops(ops []space.Op, commits bool) error {
	c.checked = nil
	for i := range ops {
		o := &ops[i]
		rule := OpRules[o.Code]
		if rule.Right.IsLevel() && len(o.Mutations) > 0 {
			rule.Right = Write // a nack may change what it gives back
		}
		if o.Code == space.OpStructure {
			rule.Right = structureRight(o.Value)
		}
		var err error
		switch {
		case !rule.Right.IsLevel():
			err = c.who.Check(Need{Right: rule.Right})
		case o.Space == c.id && rule.Right <= c.whole, c.checksVerdictFence(o):
		case rule.Keyed && c.reservedIn(rule.Right, o.Space, o.Key) != nil:
			err = c.reservationOp(ops, i, rule.Right, commits)
		case rule.Keyed, o.Code == space.OpClaim && Keyed(o.Code, c.nameOf(o.Space)):
			err = c.Key(rule.Right, o.Space, o.Key)
		default:
			err = c.Key(rule.Right, o.Space, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nameOf returns the name of a space, or "" if there is none.
func (c *Checker) nameOf(id space.ID) string {
	if def, ok := c.spaces.SpaceByID(id); ok {
		return def.Name
	}
	return ""
}

// structureRight returns the level that an encoded request for a structure needs.
func structureRight(request []byte) Right {
	switch {
	case structure.IsRead(request):
		return Read
	case structure.Consumes(request):
		return Take
	}
	return Write
}

// Key checks a level on one key, or on all if key is nil. It fails as Who.Check does, or with
// space.ErrNoSpace.
func (c *Checker) Key(level Right, id space.ID, key []byte) error {
	if id != c.id || id == 0 {
		if _, err := c.Space(id); err != nil {
			return err
		}
	}
	if level <= c.whole {
		return nil
	}
	return c.who.Check(Need{Right: level, Name: c.name, Key: key})
}

// Space returns the name of a space, if the user may know it.
func (c *Checker) Space(id space.ID) (string, error) {
	def, ok := c.spaces.SpaceByID(id)
	switch {
	case c.pass.Err != nil && (!ok || !c.pass.Offline(def.Name)):
		return "", c.pass.Err
	case !ok:
		return "", space.ErrNoSpace
	}
	whole := c.pass.Rules.Whole(def.Name)
	if whole == 0 && !c.pass.Rules.Know(def.Name) {
		err := c.who.lacks("the use of this space")
		c.who.Audit("use "+def.Name, err)
		return "", err
	}
	if c.pass.Err != nil {
		whole = min(whole, Write)
	}
	c.id, c.name, c.whole = id, def.Name, whole
	return def.Name, nil
}
