package room

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// Status describes a room to the operator.
type Status struct {
	Unit    string `json:"unit"`
	Room    string `json:"room"`
	State   Phase  `json:"state"`
	Paused  bool   `json:"paused"`
	Message string `json:"message,omitempty"`
	// Waiting and Admitted count tickets, also those whose holders have left. Admitted is a total.
	Waiting  int64 `json:"waiting"`
	Admitted int64 `json:"admitted"`
	// Rate is the admissions a minute that the load and the limit allow. LimitedBy is "load", "per-minute" or "active" while there is a queue.
	Rate      int64  `json:"rate_per_minute"`
	LimitedBy string `json:"limited_by,omitempty"`
	// WaitSeconds estimates the wait at the end of the queue.
	WaitSeconds int64 `json:"wait_seconds"`

	Opens       time.Time `json:"opens,omitzero"`
	PerMinute   int64     `json:"per_minute"`
	Active      int64     `json:"active"`
	StaySeconds float64   `json:"stay_seconds"`
	// Overridden says that the operator has set a limit, so that the program's no longer counts.
	Overridden bool `json:"overridden"`

	// PerAddress is 0 if it is that of a program of 0.7.0. Refused is the total of the requests that got no place because of
	// it, and RefusedAddress the address of a recent one.
	PerAddress     int64  `json:"per_address"`
	Refused        int64  `json:"refused"`
	RefusedAddress string `json:"refused_address,omitempty"`
}

// Change is what the operator sets. Nil fields stay as they are.
type Change struct {
	// Defaults returns to the limits of the program, before the other fields are applied.
	Defaults    bool       `json:"defaults"`
	Opens       *time.Time `json:"opens"`
	PerMinute   *int64     `json:"per_minute"`
	Active      *int64     `json:"active"`
	StaySeconds *float64   `json:"stay_seconds"`
	PerAddress  *int64     `json:"per_address"`
	Paused      *bool      `json:"paused"`
	Closed      *bool      `json:"closed"`
	// Message goes with Closed.
	Message string `json:"message"`
}

// List returns all rooms, by unit and name.
func List(ctx context.Context, g *grid.Grid) ([]Status, error) {
	all := []Status{}
	e, err := existingEntries(ctx, g)
	if errors.Is(err, grid.ErrNoSpace) {
		return all, nil
	} else if err != nil {
		return nil, err
	}
	for s, err := range e.settings.Query(ctx, grid.Where("room > ''")) {
		if err != nil {
			return nil, err
		}
		status, err := e.status(ctx, g, &s)
		if err != nil {
			return nil, err
		}
		all = append(all, status)
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Or(cmp.Compare(a.Unit, b.Unit), cmp.Compare(a.Room, b.Room)) })
	return all, nil
}

// Overview returns all rooms for a member's monitor. In a grid without rooms it sends no request.
func Overview(ctx context.Context, g *grid.Grid) (rooms []overview.Room, _ error) {
	if _, exists := engine.Router(g).State().Space(access.RoomSpace); !exists {
		return nil, nil
	}
	all, err := List(ctx, g)
	for i := range all {
		s := &all[i]
		rooms = append(rooms, overview.Room{
			Unit: s.Unit, Name: s.Room, Waiting: s.Waiting, Admitted: s.Admitted, Refused: s.Refused, WaitSeconds: s.WaitSeconds, RatePerMinute: s.Rate,
			PerAddress: s.PerAddress, RefusedAddress: s.RefusedAddress,
		})
	}
	return rooms, err
}

func existingEntries(ctx context.Context, g *grid.Grid) (entries, error) {
	if _, err := g.Describe(ctx, access.RoomSpace); err != nil {
		return entries{}, err
	}
	return openEntries(ctx, g)
}

func (e entries) status(ctx context.Context, g *grid.Grid, set *settings) (Status, error) {
	stored, err := e.progress.Read(ctx, set.Key+progressSuffix)
	if errors.Is(err, grid.ErrNotFound) {
		stored.Front, err = newFront(), nil
	}
	p, limits := stored.progress(), set.limits()
	status := Status{
		Unit: set.Unit, Room: set.Room, State: set.phase(&p, g.Wall()), Paused: set.Paused, Message: set.closure().Message,
		Waiting: p.waiting(), Admitted: p.admitted(), Rate: int64(p.usedRate(&limits)*60 + 0.5), LimitedBy: p.LimitedBy,
		Opens: limits.Opens, PerMinute: limits.PerMinute, Active: limits.Active, StaySeconds: limits.Stay.Seconds(), Overridden: set.Set != overrides{},
		PerAddress: limits.PerAddress, Refused: p.Refused, RefusedAddress: p.RefusedAddress,
	}
	if status.Waiting > 0 {
		last, _ := (&snapshot{settings: *set, progress: p}).place(p.Drawn-1, g.Wall(), 0)
		status.WaitSeconds = int64(last.Wait.Seconds())
	}
	return status, err
}

// Set changes a room. Its processes follow within a second.
func Set(ctx context.Context, g *grid.Grid, unit, name string, c *Change) (Status, error) {
	if err := c.checkLevel(ctx, g); err != nil {
		return Status{}, err
	}
	var changed settings
	e, err := existingEntries(ctx, g)
	if err == nil {
		err = e.settings.Update(ctx, settingsKey(unit, name), func(s *settings) error {
			err := c.apply(s)
			changed = *s
			return err
		})
	}
	if err != nil {
		return Status{}, explainMissing(err, unit, name)
	}
	return e.status(ctx, g, &changed)
}

func (c *Change) checkLevel(ctx context.Context, g *grid.Grid) error {
	if c.PerAddress == nil || hasLevel(g) {
		return nil
	}
	// This process may be the last to hear of the level.
	if err := engine.Router(g).Agree(ctx); err != nil || hasLevel(g) {
		return err
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("changing the places of an address needs a grid at level %d", space.LevelIndexChecks),
		Hint: "nothing was changed; upgrade all members, then run spacegrid upgrade finish",
	}
}

func (c *Change) apply(s *settings) error {
	if s.Room == "" { // the key is that of a room's progress
		return grid.ErrNotFound
	}
	if c.Defaults {
		s.Set = overrides{}
	}
	s.Set.Opens, s.Set.PerMinute, s.Set.Active = cmp.Or(c.Opens, s.Set.Opens), cmp.Or(c.PerMinute, s.Set.PerMinute), cmp.Or(c.Active, s.Set.Active)
	if c.StaySeconds != nil {
		s.Set.Stay = new(time.Duration(min(*c.StaySeconds, 2*MaxStay.Seconds()) * float64(time.Second)))
	}
	if s.Set.PerAddress = cmp.Or(c.PerAddress, s.Set.PerAddress); c.PerAddress != nil && *c.PerAddress < 1 {
		return invalid("an address must get at least one place")
	}
	s.Paused = *cmp.Or(c.Paused, &s.Paused)
	if c.Closed != nil && *c.Closed {
		s.ByOperator = closure{true, c.Message}
	} else if c.Closed != nil {
		s.ByOperator, s.ByProgram = closure{}, closure{}
	}
	if c.Message != "" && (c.Closed == nil || !*c.Closed) {
		return invalid("only closing a room takes a message")
	}
	limits := s.limits()
	if err := limits.Check(); err != nil {
		return invalid(err.Error())
	}
	return checkMessage(c.Message)
}

// Remove deletes a room, which voids its tickets. A unit that still has the room begins it anew, with the program's limits.
// Without force it refuses while visitors wait.
func Remove(ctx context.Context, g *grid.Grid, unit, name string, force bool) error {
	e, err := existingEntries(ctx, g)
	if err != nil {
		return explainMissing(err, unit, name)
	}
	err = g.Transact(ctx, func(tx *grid.Tx) error {
		s, err := e.settings.In(tx).Take(settingsKey(unit, name))
		if err != nil || s.Room == "" {
			return cmp.Or(err, grid.ErrNotFound)
		}
		stored, err := e.progress.In(tx).Take(s.Key + progressSuffix)
		switch p := stored.progress(); {
		case errors.Is(err, grid.ErrNotFound):
			return nil
		case err == nil && p.waiting() > 0 && !force:
			return &space.Error{Code: space.CodeUnmet, Detail: fmt.Sprintf("%d visitors would lose their places", p.waiting()), Hint: "nothing was changed; add --force"}
		}
		return err
	})
	return explainMissing(err, unit, name)
}

func explainMissing(err error, unit, name string) error {
	if errors.Is(err, grid.ErrNotFound) || errors.Is(err, grid.ErrNoSpace) {
		return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("unit %q has no waiting room %q", unit, name), Hint: "spacegrid room list shows them"}
	}
	return err
}

func checkMessage(message string) error {
	if len(message) > MaxMessageBytes {
		return invalid(fmt.Sprintf("the message of a closed room has more than %d bytes", MaxMessageBytes))
	}
	return nil
}

func invalid(detail string) error {
	return &space.Error{Code: space.CodeInvalid, Detail: detail, Hint: "nothing was changed"}
}
