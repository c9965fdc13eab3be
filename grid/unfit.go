package grid

import "fmt"

// UnfitError is returned for an entry that was claimed, taken or changed and does
// not fit the Go type of the [Space] that did it. It has the entry as it is stored.
//
//   - A claim gives the entry back as a failed attempt, so that it ends among the
//     dead letters of a space that has some.
//   - A take has removed the entry: nobody but this error has it any more.
//   - A change has taken effect; the entry is as the change left it.
type UnfitError struct {
	Entry
	Reason error // an ErrWrongKind

	outcome unfitOutcome
}

// unfitOutcome is what has happened to an entry that does not fit, in words.
type unfitOutcome string

const (
	outcomeReleased unfitOutcome = "was given back"
	outcomeTaken    unfitOutcome = "is removed: only this error still has it, as an UnfitError"
	outcomeChanged  unfitOutcome = "has changed all the same"
)

// Error names the entry and says what has happened to it and why.
func (e *UnfitError) Error() string {
	return fmt.Sprintf("grid: the entry %q does not fit its Go type and %s: %v", e.Key, e.outcome, e.Reason)
}

// Unwrap returns the reason if the entry was given back. After a take or change it
// returns nil: the reason is a refusal, and would say that nothing has happened.
func (e *UnfitError) Unwrap() error {
	if e.outcome == outcomeReleased {
		return e.Reason
	}
	return nil
}
