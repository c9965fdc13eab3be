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

// DecodeTaken decodes a removed entry. If that fails it returns the entry in the error, because no other
// copy exists.
func DecodeTaken[T any](c *Codec, e space.Entry) (v T, err error) {
	if err := c.decodeTaken(e, &v); err != nil {
		var none T
		return none, err
	}
	return v, nil
}

func (c *Codec) decodeTaken(e space.Entry, v any) error {
	if err := c.Decode(e, v); err != nil {
		return &UnfitError{Entry: Detach(EntryOf(e)), Reason: err, outcome: outcomeTaken}
	}
	return nil
}

// DecodeChanged decodes the result of a change. If that fails, the error says that the change has taken effect.
func DecodeChanged[T any](c *Codec, e Entry, version Version, fields int) (Changed[T], error) {
	changed := Changed[T]{Version: version, Fields: fields}
	err := c.decodeChanged(e, &changed.Value)
	return changed, err
}

func (c *Codec) decodeChanged(e Entry, v any) error {
	if err := c.DecodeEntry(e, v); err != nil {
		return &UnfitError{Entry: Detach(e), Reason: err, outcome: outcomeChanged}
	}
	return nil
}

// DecodeAllChanged is DecodeChanged for the results of a change by filter, which may have failed in part. It returns all
// of them, and joins their errors to failed.
func DecodeAllChanged[T any](c *Codec, entries []Entry, failed error) ([]Changed[T], error) {
	if len(entries) == 0 {
		return nil, failed
	}
	list := make([]Changed[T], len(entries))
	return list, c.decodeAllChanged(entries, failed, func(i int, version Version) any {
		list[i].Version = version
		return &list[i].Value
	})
}

// decodeAllChanged fills the value that place returns for each entry.
func (c *Codec) decodeAllChanged(entries []Entry, failed error, place func(i int, version Version) any) error {
	var unfit error
	for i, e := range entries {
		unfit = errors.Join(unfit, c.decodeChanged(e, place(i, e.Version)))
	}
	if unfit != nil {
		return errors.Join(failed, unfit)
	}
	return failed
}
