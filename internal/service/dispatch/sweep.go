package dispatch

import (
	"bytes"
	"context"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// This file is for the test of rights in the directory integration, which sends every kind of request.

// Rights has what each kind of request takes. The other kinds are for members.
// The list of handlers has only the units that its user may call.
var Rights = map[kind]access.Right{
	kindCall: access.Call, kindKey: access.Call, kindCensus: access.LoggedIn, kindHandlers: access.LoggedIn, kindLoads: access.Monitor, kindStop: access.Operate,
}

// SampleRequest returns a well-formed request of a kind.
func SampleRequest(k kind, unit string) []byte {
	if k == kindCall || k == kindForward {
		return (&call{demand: demand{handler: servicePrefix + "s"}, unit: unit}).encode(context.Background(), k, "", false)
	}
	if k == kindKey {
		return encodeJSON(k, keyRequest{Unit: unit, Handler: "h"})
	}
	return append([]byte{k}, "null"...)
}

// Traced returns a request with an empty trace context.
func Traced(request []byte) []byte { return append([]byte{kindTraced, 0}, request...) }

// Served reports whether the request of an encoded reply was known, and passed the permission check.
func Served(reply []byte) bool {
	r := parseReply(reply)
	return r.Status != statusLogin && r.Status != statusDenied && !bytes.HasPrefix(r.Body, []byte("unknown request"))
}
