package typed

import (
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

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

// Released returns the error for a claimed entry that did not decode and was given back.
func Released(e Entry, reason error) *UnfitError {
	return &UnfitError{Entry: e, Reason: reason, outcome: outcomeReleased}
}

// Taken decodes a removed entry. If that fails it returns the entry in the error, because no other
// copy exists.
func (c *Codec[T]) Taken(e space.Entry) (v T, err error) {
	if err := c.Decode(e, &v); err != nil {
		var none T
		return none, &UnfitError{Entry: Detach(EntryOf(e)), Reason: err, outcome: outcomeTaken}
	}
	return v, nil
}

// Changed decodes the result of a change. If that fails, the error says that the change has taken effect.
func (c *Codec[T]) Changed(e Entry, version Version, fields int) (Changed[T], error) {
	changed := Changed[T]{Version: version, Fields: fields}
	if err := c.Decode(space.Entry{Key: e.Key, Value: e.Value, Kind: e.Kind}, &changed.Value); err != nil {
		return changed, &UnfitError{Entry: Detach(e), Reason: err, outcome: outcomeChanged}
	}
	return changed, nil
}

// ChangedAll is Changed for the results of a change by filter. It returns all of them, with the errors joined.
func (c *Codec[T]) ChangedAll(entries []Entry) (list []Changed[T], err error) {
	for _, e := range entries {
		changed, unfit := c.Changed(e, e.Version, 0)
		list, err = append(list, changed), errors.Join(err, unfit)
	}
	return list, err
}
