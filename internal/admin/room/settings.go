package room

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

const (
	// DefaultStay is how long an admitted visitor may use the routes.
	DefaultStay = 10 * time.Minute
	// MaxStay is well below spentLease, so that a ticket has expired before its use is forgotten.
	MaxStay = 12 * time.Hour
	// MaxMessageBytes limits the text that a closed room shows.
	MaxMessageBytes = 1024
)

// Phase says whether a room admits visitors.
type Phase string

// The phases of a room.
const (
	Open        Phase = "open"
	BeforeStart Phase = "before-start"
	Paused      Phase = "paused"
	Closed      Phase = "closed"
)

// Limits bound the admissions of a room. A zero PerMinute or Active is no limit.
type Limits struct {
	Opens     time.Time     `grid:"opens,omitempty"`
	PerMinute int64         `grid:"per_minute"`
	Active    int64         `grid:"active"`
	Stay      time.Duration `grid:"stay"`
	// PerAddress is how many places one address gets from a process in an hour. A program of 0.7.0 declares none.
	PerAddress int64 `grid:"per_address"`
}

// Check reports a limit that is out of range.
func (l *Limits) Check() error {
	switch {
	case l.PerMinute < 0 || l.Active < 0:
		return errors.New("a limit of a waiting room cannot be negative; 0 is no limit")
	case l.Stay < time.Second || l.Stay > MaxStay:
		return fmt.Errorf("the stay in a waiting room must be from 1s to %v", MaxStay)
	}
	return nil
}

// overrides are the limits that the operator has set. They outlast deployments.
type overrides struct {
	Opens      *time.Time     `grid:"opens,omitempty"`
	PerMinute  *int64         `grid:"per_minute,omitempty"`
	Active     *int64         `grid:"active,omitempty"`
	Stay       *time.Duration `grid:"stay,omitempty"`
	PerAddress *int64         `grid:"per_address,omitempty"`
}

// settings is the entry of a room that the application and the operator write. It is apart from progress, so that a
// sale which closes the room does not conflict with arrivals.
type settings struct {
	Key      string    `grid:"key,key"`
	Unit     string    `grid:"unit"`
	Room     string    `grid:"room"`
	Declared Limits    `grid:"declared"` // by the process that was deployed last
	Set      overrides `grid:"set"`
	Paused   bool      `grid:"paused"`
	// The application's Open ends only its own closure, so that a seat which returns cannot undo the operator's.
	ByProgram  closure `grid:"by_program"`
	ByOperator closure `grid:"by_operator"`
}

// closure says whether a room is closed, and what its visitors are told.
type closure struct {
	Closed  bool   `grid:"closed"`
	Message string `grid:"message"`
}

func (s *settings) closure() closure { return cmp.Or(s.ByOperator, s.ByProgram) }

func (s *settings) limits() Limits {
	return Limits{
		Opens:      *cmp.Or(s.Set.Opens, &s.Declared.Opens),
		PerMinute:  *cmp.Or(s.Set.PerMinute, &s.Declared.PerMinute),
		Active:     *cmp.Or(s.Set.Active, &s.Declared.Active),
		Stay:       *cmp.Or(s.Set.Stay, &s.Declared.Stay),
		PerAddress: *cmp.Or(s.Set.PerAddress, &s.Declared.PerAddress),
	}
}

// early reports whether the start is still ahead. Once one process has seen it pass, it has passed for those with slower clocks.
func (s *settings) early(p *progress, wall time.Time) bool {
	opens := s.limits().Opens
	return wall.Before(opens) && !opens.Equal(p.Started)
}

func (s *settings) phase(p *progress, wall time.Time) Phase {
	switch {
	case s.closure().Closed:
		return Closed
	case s.early(p, wall):
		return BeforeStart
	case s.Paused:
		return Paused
	}
	return Open
}
