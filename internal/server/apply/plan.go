package apply

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// The actions of a Change.
const (
	Create = "create"
	Alter  = "alter"
	Drop   = "drop"
)

// Change is one difference between the file and the grid.
type Change struct {
	Action  string   `json:"action"`
	Kind    string   `json:"kind"` // space, user, reader, sink, backup or scale
	Name    string   `json:"name,omitempty"`
	Details []string `json:"details,omitempty"`
}

func (c Change) String() string {
	text := strings.TrimSpace(c.Action + " " + c.Kind + " " + c.Name)
	if len(c.Details) > 0 {
		text += ": " + strings.Join(c.Details, "; ")
	}
	return text
}

// Target is the grid that a file is applied to.
type Target struct {
	Grid *grid.Grid
	// Administer executes a request about users. It is nil if the grid is open.
	Administer func(context.Context, access.Request) (access.Answer, error)
}

// Plan is the list of changes that make a grid match a file.
type Plan struct {
	// Unlisted names what the file does not list, and what pruning would therefore drop.
	Unlisted []string

	steps []step
}

type step struct {
	Change
	run func(context.Context) error
}

// planner builds a Plan.
type planner struct {
	Plan
	Target
	prune  bool
	caller *access.User     // nil in an open grid
	trial  *cluster.Control // the grid's control state after the steps so far
}

// NewPlan compares a file with a grid, and changes nothing. With prune, the plan also drops what the
// file's sections do not list. It fails if the grid would refuse one of the changes.
func NewPlan(ctx context.Context, t Target, f *File, prune bool) (*Plan, error) {
	p := &planner{Target: t, prune: prune, trial: cluster.NewControl()}
	if err := p.readState(ctx); err != nil {
		return nil, err
	}
	// Sinks name spaces, so they are added after spaces and readers, and dropped before spaces. Users come
	// early, so that a new grid gets its administrator while a database, a broker or a bucket is down.
	for _, plan := range []func(context.Context, *File) error{p.spaces, p.scale, p.users, p.readers, p.sinks, p.backups, p.pruneReaders, p.pruneSinks, p.pruneSpaces} {
		if err := plan(ctx, f); err != nil {
			return nil, fmt.Errorf("%s: %w", f.path, err)
		}
	}
	// A change of the caller's own user may end its login, so that is the last step.
	if i := slices.IndexFunc(p.steps, func(s step) bool { return s.Kind == "user" && s.Name == p.caller.Name }); i >= 0 {
		p.steps = slices.Concat(p.steps[:i], p.steps[i+1:], p.steps[i:i+1])
	}
	return &p.Plan, nil
}

// Changes returns the changes in the order in which Run makes them.
func (p *Plan) Changes() []Change {
	changes := make([]Change, len(p.steps))
	for i, s := range p.steps {
		changes[i] = s.Change
	}
	return changes
}

// Run makes the changes, and calls done after each. It stops at the first one that fails.
func (p *Plan) Run(ctx context.Context, done func(Change)) error {
	for i, s := range p.steps {
		if err := s.run(ctx); err != nil {
			return fmt.Errorf("%s failed, after %d of %d changes were made: %w", Change{Action: s.Action, Kind: s.Kind, Name: s.Name}, i, len(p.steps), err)
		}
		done(s.Change)
	}
	return nil
}

func (p *planner) readState(ctx context.Context) error {
	if err := engine.Router(p.Grid).Agree(ctx); err != nil {
		return err
	}
	if p.Administer != nil {
		self, err := p.Administer(ctx, access.Request{Verb: access.WhoAmI})
		if err != nil {
			return err
		}
		p.caller = &self.Users[0]
	}
	var snapshot bytes.Buffer
	if err := engine.Router(p.Grid).State().Snapshot(&snapshot); err != nil {
		return err
	}
	return p.trial.Restore(&snapshot)
}

// need refuses a change for which the caller has no rule.
func (p *planner) need(right access.Right, space string) error {
	if n := (access.Need{Right: right, Name: space}); p.caller != nil && !p.caller.Rules.Allow(n) {
		return &access.Error{Kind: access.ErrDenied, Reason: fmt.Sprintf("the user %s has no rule that allows %s", p.caller.Name, n)}
	}
	return nil
}

// commandFor returns a control command for a state. Commands refer to spaces by id, and a new space
// may get another id in the grid than in the trial, so a command is built once for each.
type commandFor func(*cluster.State) cluster.Command

// control tries a command on the trial state, and adds it to the plan if it changes that.
func (p *planner) control(c Change, command commandFor) error {
	before := p.trial.State()
	reply, err := cluster.DecodeReply(p.trial.Apply(cluster.EncodeCommand(command(before))))
	if reply.Code == cluster.CodeInvalid { // the same error as for a mistake found elsewhere
		return &space.Error{Code: space.CodeInvalid, Detail: strings.TrimPrefix(reply.Detail, "space: invalid: ")}
	}
	if err := errors.Join(err, reply.Err()); err != nil || reply.Version == before.Version {
		return err
	}
	p.steps = append(p.steps, step{c, func(ctx context.Context) error {
		_, err := engine.Router(p.Grid).Control(ctx, command(engine.Router(p.Grid).State()))
		return err
	}})
	return nil
}

// drops reports whether the plan drops something that the file does not list. If not, it is noted.
func (p *planner) drops(what string) bool {
	if !p.prune {
		p.Unlisted = append(p.Unlisted, what)
	}
	return p.prune
}

// inDependencyOrder calls plan for every item, and repeats those that failed for as long as others
// succeed. That orders spaces by their references, such as dead-letter spaces.
func inDependencyOrder[T any](items []T, plan func(T) error) error {
	for {
		var failed []T
		var errs []error
		for _, item := range items {
			if err := plan(item); err != nil {
				failed, errs = append(failed, item), append(errs, err)
			}
		}
		if len(failed) == len(items) {
			return errors.Join(errs...)
		}
		items = failed
	}
}

// diff collects the settings of one item that differ between the grid and the file.
type diff struct {
	given   keySet
	details []string
	err     error // about a setting that cannot be altered
}

// changed returns want if the file sets key to another value than the grid has, and otherwise nil.
func changed[T comparable](d *diff, key string, have, want T) *T {
	if !d.given[key] || have == want {
		return nil
	}
	d.details = append(d.details, fmt.Sprintf("%s %s -> %s", key, display(have), display(want)))
	return &want
}

// fixed records an error if the file sets key to another value than the grid has.
func fixed[T comparable](d *diff, key string, have, want T) {
	if d.given[key] && have != want && d.err == nil {
		d.err = conflictf("%s is %s and cannot be altered to %s: correct the file, or drop this first", key, display(have), display(want))
	}
}

func display[T any](v T) string {
	if text := fmt.Sprint(v); text != "" {
		return text
	}
	return "none"
}

// conflictError says that the grid cannot be altered to match the file.
type conflictError struct{ error }

func conflictf(format string, args ...any) error { return conflictError{fmt.Errorf(format, args...)} }

// Is makes the error a grid.ErrConflict.
func (conflictError) Is(target error) bool { return target == grid.ErrConflict }
