package rpc

import (
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// sealedError is the refusal of a sealed site. It matches ErrUnavailable, which is all that older clients see of it.
type sealedError struct{ refusal *seal.Error }

func (e sealedError) Error() string { return e.refusal.Error() }

func (e sealedError) Unwrap() []error { return []error{e.refusal, ErrUnavailable} }

// Sealed returns a refusal as the error of a request, or nil for nil.
func Sealed(refusal *seal.Error) error {
	if refusal == nil {
		return nil
	}
	return sealedError{refusal}
}

// SealedAfter returns the error of a command that was admitted before a refusal, or nil for nil.
func SealedAfter(refusal *seal.Error) error {
	if refusal == nil {
		return nil
	}
	return Indeterminate(lateSealError(refusal.Why))
}

// lateSealError is a refusal without the claim that the request had no effect.
type lateSealError string

func (e lateSealError) Error() string { return string(e) }

// sealedToWire puts the reason into the message of an errUnavailable. The detail is a byte for Final, and the advice.
func sealedToWire(e *seal.Error) *wire.Error {
	var final byte
	if e.Final {
		final = 1
	}
	return &wire.Error{Code: errUnavailable, Message: e.Why, Detail: append([]byte{final}, e.Advice...)}
}

func unavailableFromWire(e *wire.Error) error {
	if len(e.Detail) == 0 {
		return ErrUnavailable
	}
	return Sealed(&seal.Error{Why: e.Message, Advice: string(e.Detail[1:]), Final: e.Detail[0] == 1})
}
