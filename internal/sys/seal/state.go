package seal

import (
	"errors"
	"fmt"
	"time"
)

// ErrSealed matches every [*Error].
var ErrSealed = errors.New("grid: the site is sealed")

// Error is the refusal of a sealed site. The request had no effect.
type Error struct {
	// Why is a clause that begins with the site's name, and Advice says what to do.
	Why, Advice string
	// Final says that another site is, or is about to be, the primary, so waiting at this one is of no use.
	Final bool
}

func (e *Error) Error() string {
	return fmt.Sprintf("grid: %s; the request had no effect (%s)", e.Why, e.Advice)
}

// Is makes errors.Is find ErrSealed.
func (*Error) Is(target error) bool { return target == ErrSealed }

// Use is something that a member is about to do.
type Use uint8

// A switch ends the uses in this order.
const (
	Claim   Use = iota // hand out a job
	Request            // admit a read or a write
	Settle             // acknowledge a request that was admitted, end a transaction, or commit pending eventual writes
	Feed               // write to a sink
)

// Step is how far one member has come in a switch.
type Step uint8

// The steps, in order.
const (
	Synced  Step = iota + 1 // its own eventual writes are committed
	Fenced                  // it acknowledges nothing
	Stopped                 // it feeds no sink
)

// State is a member's view of its site. It is immutable. A nil State, that of a grid without standby sites, allows everything.
type State struct {
	Site

	// Confirmed says that the member has learned, since it started, that no other site had been promoted.
	Confirmed bool
	// Forced says that an operator has lifted MaxLag until the next object is stored.
	Forced bool
	// Step counts only while the phase is sealed.
	Step Step
	// stored is no later than the start of the last put to the backup, on the monotonic clock. storedLag is the MaxLag in that
	// object, for which a promoted site waits.
	stored    time.Time
	storedLag time.Duration
}

// Refusal returns nil if a use is allowed. It reads the clock only with a MaxLag.
func (s *State) Refusal(u Use) *Error {
	if s == nil {
		return nil
	}
	switch phase := s.Seal.Phase; {
	case phase == Replaced:
		return &Error{s.says("is sealed, because site %s is the primary now", s.Seal.To), "connect to site " + s.Seal.To, true}
	case phase.Sealed() && (u <= Request || u == Settle && s.Step >= Fenced || s.Step >= Stopped):
		return &Error{s.says("is sealed for a switch to site %s", s.Seal.To), "repeat it at site " + s.Seal.To + ", or here if the switch is given up", phase == Switching}
	case !s.Confirmed:
		return &Error{s.says("has not read its backup since it started, so another site may be the primary"), restoreStorage, false}
	case s.MaxLag > 0 && !s.Forced && time.Since(s.stored) >= s.lagLimit():
		return &Error{s.says("has stored nothing in its backup for %s, which is its --max-lag", s.lagLimit()), restoreStorage, false}
	case phase == Draining && u == Claim:
		return &Error{s.says("hands out no jobs before a switch to site %s", s.Seal.To), "repeat it shortly", false}
	}
	return nil
}

// Leased reports whether the MaxLag of the last stored object has not passed, or was lifted.
func (s *State) Leased() bool {
	return s.Forced || s.storedLag > 0 && time.Since(s.stored) < s.lagLimit()
}

const restoreStorage = "make the storage reachable; if no other site has been promoted, spacegrid site resume --force serves without it"

func (s *State) says(format string, args ...any) string {
	return "site " + s.Name + " " + fmt.Sprintf(format, args...)
}

// lagLimit is MaxLag, unless that has been raised since the last object.
func (s *State) lagLimit() time.Duration {
	if s.storedLag > 0 {
		return min(s.MaxLag, s.storedLag)
	}
	return s.MaxLag
}

// with returns the state after the cluster has agreed on a site. s may be nil.
func (s *State) with(site *Site) *State {
	switch {
	case site.Name == "":
		return nil
	case s == nil || s.Name != site.Name || s.Generation != site.Generation:
		return &State{Site: *site}
	}
	next := *s
	if next.Site = *site; s.Seal.Phase == Replaced && site.Seal.Phase != Replaced {
		next.Seal = s.Seal // this member has seen the promotion before the cluster
	}
	if site.Seal.Switch != s.Seal.Switch {
		next.Step = 0
	}
	return &next
}
