package remote

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// ErrClosed is returned by calls on a closed Sink.
var ErrClosed = errors.New("remote: closed")

// AwayError reports that no writer could be reached at the sink's address. The request was not
// sent.
type AwayError struct {
	Addr string
	Err  error
}

// Error gives the address and what to do about it.
func (e *AwayError) Error() string {
	why := e.Err.Error()
	if op, ok := errors.AsType[*net.OpError](e.Err); ok {
		why = op.Err.Error()
	}
	return fmt.Sprintf("remote: no writer answers at %s: %s (start it there, with its previous directory: spacegrid writer --listen %s --dir …)", e.Addr, why, e.Addr)
}

// Unwrap gives access to the cause.
func (e *AwayError) Unwrap() error { return e.Err }

// LostError reports that a call got no response. It may or may not have taken effect.
type LostError struct {
	Addr string
	Err  error
}

// Error says that nothing is known, and that this is provided for.
func (e *LostError) Error() string {
	return fmt.Sprintf("remote: the writer at %s went away while it worked; it will be asked how far it came: %v", e.Addr, e.Err)
}

// Unwrap gives access to the cause.
func (e *LostError) Unwrap() error { return e.Err }

// Codes of errors as they cross a connection. The numbers are part of the protocol.
const (
	codeOther    uint16 = 1
	codeRefused  uint16 = 2
	codeForeign  uint16 = 3
	codeGap      uint16 = 4
	codeOutdated uint16 = 5
	codeSentinel uint16 = 16 // plus the index in sentinels
)

// sentinels are the errors without fields that callers branch on. Their order is part of the
// protocol.
var sentinels = [...]error{
	datapump.ErrFenced, datapump.ErrSettled, datapump.ErrNoLetter, datapump.ErrParked, datapump.ErrNoResync,
	datapump.ErrNoDeadLetters, datapump.ErrNewSpace,
}

// toWire turns an error of a sink into the form that crosses a connection: which of
// the contract's it is, with its fields, and its words.
func toWire(err error) error {
	about, one := errors.AsType[*datapump.PartitionError](err)
	detail := wire.AppendBool(nil, one)
	if one {
		detail = binary.AppendUvarint(detail, uint64(about.Partition))
		err = about.Err
	}
	if e, ok := errors.AsType[*datapump.RefusedError](err); ok {
		return &wire.Error{Code: codeRefused, Message: fmt.Sprint(e.Err), Detail: appendRefused(detail, e)}
	}
	if e, ok := errors.AsType[*datapump.OutdatedError](err); ok {
		detail = binary.AppendUvarint(detail, uint64(e.Partition))
		return &wire.Error{Code: codeOutdated, Detail: append(detail, e.Offered[:]...)}
	}
	if e, ok := errors.AsType[*datapump.ForeignError](err); ok {
		detail = appendPosition(binary.AppendUvarint(detail, uint64(e.Partition)), e.Stored)
		return &wire.Error{Code: codeForeign, Detail: append(detail, e.Offered[:]...)}
	}
	if e, ok := errors.AsType[*datapump.GapError](err); ok {
		for _, n := range [...]uint64{uint64(e.Partition), uint64(e.Has), uint64(e.After)} {
			detail = binary.AppendUvarint(detail, n)
		}
		return &wire.Error{Code: codeGap, Detail: detail}
	}
	for i, s := range sentinels {
		if errors.Is(err, s) {
			return &wire.Error{Code: codeSentinel + uint16(i), Message: err.Error(), Detail: detail}
		}
	}
	return &wire.Error{Code: codeOther, Message: err.Error(), Detail: detail}
}

// fromWire turns an error that has crossed a connection into what it was.
func fromWire(e *wire.Error) error {
	p := wire.NewParser(e.Detail)
	one, about := e.Code != 0 && p.Bool(), space.PartitionID(0)
	if one {
		about = parsePartition(p)
	}
	err := errors.New(e.Message)
	switch {
	case e.Code == codeRefused:
		refused := parseRefused(p)
		refused.Err, err = err, refused
	case e.Code == codeForeign:
		err = &datapump.ForeignError{Partition: parsePartition(p), Stored: parsePosition(p), Offered: parseHistory(p)}
	case e.Code == codeOutdated:
		err = &datapump.OutdatedError{Partition: parsePartition(p), Offered: parseHistory(p)}
	case e.Code == codeGap:
		err = &datapump.GapError{Partition: parsePartition(p), Has: space.Seq(p.Uvarint()), After: space.Seq(p.Uvarint())}
	case e.Code >= codeSentinel && int(e.Code-codeSentinel) < len(sentinels):
		err = sentinels[e.Code-codeSentinel]
		if before, after, _ := strings.Cut(e.Message, err.Error()); before+after != "" {
			err = fmt.Errorf("%s%w%s", before, err, after)
		}
	}
	if bad := p.End(); bad != nil {
		return fmt.Errorf("remote: an error that does not read: %w", bad)
	}
	if one {
		return &datapump.PartitionError{Partition: about, Err: err}
	}
	return err
}

// maxRefusedReason bounds each reason in the answer to a batch that was partly refused,
// in bytes: one for every partition that there can be fits a frame.
const maxRefusedReason = datapump.MaxReasonBytes / 2

// appendRefused writes a refusal but for its reason.
func appendRefused(dst []byte, e *datapump.RefusedError) []byte {
	dst = binary.AppendUvarint(dst, uint64(e.Partition))
	dst = binary.AppendUvarint(dst, uint64(e.Seq))
	return wire.AppendBool(dst, e.Depends)
}

func parseRefused(p *wire.Parser) *datapump.RefusedError {
	return &datapump.RefusedError{Partition: parsePartition(p), Seq: space.Seq(p.Uvarint()), Depends: p.Bool()}
}

// appendPartly writes what a sink has refused of a batch that it has written otherwise.
// The answer to a batch of which it has written everything is empty.
func appendPartly(dst []byte, e *datapump.PartlyRefusedError) []byte {
	for _, r := range e.Refused {
		reason := fmt.Sprint(r.Err)
		dst = wire.AppendString(appendRefused(dst, r), reason[:min(len(reason), maxRefusedReason)])
	}
	return dst
}

// parsePartly reads the answer to a batch: nil, a *datapump.PartlyRefusedError, or that
// the answer does not read.
func parsePartly(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	partly := &datapump.PartlyRefusedError{}
	p := wire.NewParser(b)
	for p.Len() > 0 && p.Err() == nil {
		r := parseRefused(p)
		r.Err = errors.New(p.String(maxRefusedReason))
		partly.Refused = append(partly.Refused, r)
	}
	if err := p.End(); err != nil {
		return fmt.Errorf("remote: an answer that does not read: %w", err)
	}
	return partly
}
