package replica

import (
	"errors"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

var (
	// ErrWrongIncarnation is returned when the member hosts the group under a different server id
	// than the request's target, for example because it has lost its state and rejoined. The
	// request was not delivered, and a retry will not be either.
	ErrWrongIncarnation = errors.New("replica: wrong incarnation: the member holds this group under another server id")

	// ErrNoGroup is returned when the member currently hosts no replica of the group. The request
	// was not delivered.
	ErrNoGroup = errors.New("replica: the member holds no replica of this group at the moment")

	// ErrGroupBusy is returned when the group's queue on the member was full, or its replica did
	// not accept the request in time. The request was not delivered.
	ErrGroupBusy = errors.New("replica: the group's replica on the member is busy; retry after a pause")

	// ErrGroupRestarting is returned while a replica waits to be restarted
	// after a snapshot. The request was not delivered.
	ErrGroupRestarting = errors.New("replica: the group's replica on the member is restarting after a snapshot")

	// ErrStaleReply is returned for a reply to AppendEntries that is older than
	// TransportConfig.StaleAfter. The follower may have stored the entries; the leader resends
	// them.
	ErrStaleReply = errors.New("replica: reply to AppendEntries came too late to count as contact")
)

// Wire codes of errors. Code 0 is one of raft's own errors, of which only the text is sent.
const (
	codeWrongIncarnation uint16 = iota + 1
	codeNoGroup
	codeGroupBusy
	codeGroupRestarting
)

var errorCodes = []struct {
	code uint16
	err  error
}{
	{codeWrongIncarnation, ErrWrongIncarnation},
	{codeNoGroup, ErrNoGroup},
	{codeGroupBusy, ErrGroupBusy},
	{codeGroupRestarting, ErrGroupRestarting},
}

// encodeError converts an error to its wire form.
func encodeError(err error) *wire.Error {
	e := &wire.Error{Message: err.Error()}
	for _, known := range errorCodes {
		if errors.Is(err, known.err) {
			e.Code = known.code
		}
	}
	return e
}

// decodeError is the inverse of encodeError. Raft compares some of its errors by text, so their
// text is preserved exactly.
func decodeError(err error) error {
	var e *wire.Error
	if !errors.As(err, &e) {
		return err
	}
	for _, known := range errorCodes {
		if e.Code == known.code {
			return known.err
		}
	}
	return err
}
