package guard

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Guard is the guard of one member. All methods may be called concurrently.
type Guard struct {
	gate    *access.Gate
	router  *router.Router
	copyDir string
}

// New returns a guard. Users may have stores copied below copyDir, an absolute path; nowhere if
// it is empty.
func New(gate *access.Gate, r *router.Router, copyDir string) *Guard {
	return &Guard{gate: gate, router: r, copyDir: copyDir}
}

// Gate returns where users log in.
func (g *Guard) Gate() *access.Gate { return g.gate }

// caller is somebody with a request: what both faces decide alike.
type caller struct {
	*access.Who
	g *Guard
}

// has checks a right on the whole grid, for a request with a name.
func (c caller) has(right access.Right, request string) error {
	return c.Check(access.Need{Right: right, For: request})
}

func (c caller) checker() access.Checker { return c.Checker(c.g.State()) }

// meet lets this member hear of a space that the caller has heard of first.
func (c caller) meet(ctx context.Context, id space.ID) error {
	if id <= c.g.State().LastSpace {
		return nil
	}
	return c.g.Agree(ctx)
}

// whole checks a level on every key of a space.
func (c caller) whole(ctx context.Context, level access.Right, id space.ID) error {
	if err := c.meet(ctx, id); err != nil {
		return err
	}
	check := c.checker()
	return check.Key(level, id, nil)
}

func (c caller) ops(ops []space.Op) error {
	check := c.checker()
	return check.Ops(ops)
}

func (c caller) mayCall(unit string, request []byte) error {
	check := c.checker()
	return check.Call(unit, request)
}

// requestID returns the id under which the answer to a call is kept. Each user has ids of its
// own, so that nobody gets another's answer by guessing. Workers share those of the members, except
// for ids that have the form of a user's.
func (c caller) requestID(unit, id string) string {
	if id == "" || id[0] != 0 && c.Pass().Rules.ShareRequestID(unit, id) {
		return id
	}
	id, lookup := hosting.CutLookup(id)
	id = fmt.Sprintf("\x00%s\x00%x", c.User(), sha256.Sum256([]byte(id)))
	if lookup {
		return hosting.LookupID(id)
	}
	return id
}

// control checks a command, has it proposed, and notes what came of it.
func (c caller) control(ctx context.Context, cmd control.Command, propose func(context.Context, control.Command) (control.Reply, error)) (control.Reply, error) {
	what := c.g.describe(cmd)
	if err := c.mayControl(ctx, cmd); err != nil {
		return control.Reply{}, err
	}
	reply, err := propose(ctx, cmd)
	c.Audit(what, cmp.Or(err, reply.Err()))
	return reply, err
}

func (c caller) mayControl(ctx context.Context, cmd control.Command) error {
	name := reflect.TypeOf(cmd).Elem().Name()
	right := controlRights[name]
	// Entries move to a space for dead letters without anybody's request.
	deadLetters := func(id *space.ID) error {
		if id == nil || *id == 0 {
			return nil
		}
		return c.whole(ctx, right, *id)
	}
	switch cmd := cmd.(type) {
	case *control.CreateSpace:
		if isAnswerSpace(&cmd.Definition) { // which the first call with an id makes
			return c.Check(access.Need{Right: access.Call, Some: true})
		}
		if access.CreatedOnUse(&cmd.Definition) {
			return c.Check(access.Need{Right: access.Read, Name: cmd.Definition.Name, Some: true})
		}
		if cmd.Definition.Mode == space.Eventual { // its journal gets the values that lose
			if err := c.Check(access.Need{Right: right, Name: control.JournalName(cmd.Definition.Name)}); err != nil {
				return err
			}
		}
		return cmp.Or(c.Check(access.Need{Right: right, Name: cmd.Definition.Name}), deadLetters(&cmd.Definition.DeadLetter), c.ownsParents(cmd.Definition.Constraints))
	case *control.AddReader:
		if err := c.ownsAll(cmd.Spaces); err != nil {
			return err
		}
	case *control.AlterReader:
		if err := c.ownsAll(cmd.To.Spaces); err != nil {
			return err
		}
	case *control.AlterSpace:
		return cmp.Or(c.whole(ctx, right, cmd.Space), deadLetters(cmd.DeadLetter), c.ownsParents(control.SchemaOf(cmd).AddConstraints))
	case *control.DropSpace:
		err := c.whole(ctx, right, cmd.Space)
		if errors.Is(err, space.ErrNoSpace) && c.g.dropped(cmd.Space) {
			return nil // a repeat, which finds its effect in place
		}
		return err
	}
	return c.has(right, name)
}

// ownsAll checks that the caller owns the spaces of a reader.
func (c caller) ownsAll(spaces []space.Definition) error {
	for i := range spaces {
		if err := c.Check(access.Need{Right: access.Own, Name: spaces[i].Name}); err != nil {
			return err
		}
	}
	return nil
}

// ownsParents checks that the caller owns the spaces to which foreign keys refer, since those restrict their deletes.
func (c caller) ownsParents(constraints []space.Constraint) error {
	for i := range constraints {
		if constraints[i].Kind != space.ForeignKey {
			continue
		}
		if err := c.Check(access.Need{Right: access.Own, Name: constraints[i].Parent}); err != nil {
			return err
		}
	}
	return nil
}

// dropped reports whether there is no space of a number, and never will be.
func (g *Guard) dropped(id space.ID) bool {
	s := g.State()
	_, there := s.SpaceByID(id)
	return !there && id <= s.LastSpace
}

func isAnswerSpace(def *space.Definition) bool {
	plain := space.Definition{Name: access.AnswerSpace, Shape: space.ShapeFields}
	return bytes.Equal(space.AppendDefinition(nil, def), space.AppendDefinition(nil, &plain))
}

// describe returns a command for the audit log, which is no place for the settings of a sink.
func (g *Guard) describe(cmd control.Command) string {
	nameOf := func(id space.ID) any {
		if def, ok := g.State().SpaceByID(id); ok {
			return def.Name
		}
		return id
	}
	value := reflect.ValueOf(cmd).Elem()
	about := value.Interface()
	switch cmd := cmd.(type) {
	case *control.CreateSpace:
		about = cmd.Definition.Name
	case *control.AlterSpace:
		about = nameOf(cmd.Space)
	case *control.DropSpace:
		about = nameOf(cmd.Space)
	case *control.AddSink:
		about = cmd.Sink.Name
	case *control.AddReader:
		about = cmd.Name
	case *control.AlterReader:
		about = cmd.To.Name
	case *control.AlterSink:
		about = cmd.Name
	}
	return fmt.Sprintf("%s %+v", value.Type().Name(), about)
}
