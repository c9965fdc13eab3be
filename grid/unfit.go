package grid

import "fmt"

// UnfitError is returned when an entry was claimed, taken or changed through a [Space], but does
// not decode into that Space's Go type. It holds the entry as stored.
//
//   - After a claim, the entry is released as a failed attempt, so it eventually moves to the
//     dead-letter space, if there is one.
//   - After a take, the entry is removed, and this error holds the only copy.
//   - After a change, the change has taken effect, and the error holds the resulting entry.
type UnfitError struct {
	Entry
	Reason error // an ErrWrongKind

	outcome unfitOutcome
}

// unfitOutcome describes what happened to an entry that failed to decode.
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

// Unwrap returns the reason if the entry was released. After a take or change it returns nil,
// because the reason is an error that would suggest that nothing has happened.
func (e *UnfitError) Unwrap() error {
	if e.outcome == outcomeReleased {
		return e.Reason
	}
	return nil
}
