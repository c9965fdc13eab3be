package grid

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const (
	// answerSpace holds the deduplication records of CallOnce. They are ordinary entries, so they are
	// exactly as durable as the effects of their requests.
	answerSpace = access.AnswerSpace
	maxIDBytes  = handle.MaxIDBytes
)

// dedupRecord is the stored outcome of a request with an id.
type dedupRecord struct {
	Request  []byte `grid:"request"` // its fingerprint
	Response []byte `grid:"response,omitempty"`
	Refused  bool   `grid:"refused,omitempty"`
	Code     string `grid:"code,omitempty"`
	Message  string `grid:"message,omitempty"`
	Nonce    []byte `grid:"nonce,omitempty"` // see order.Origin
}

// CallOnce is [Grid.Call] with an idempotency key. You may resend the request from another process,
// through another port, or after a restart of the grid. Of all calls with the same unit, handler,
// key and id, one takes effect and the others get its response or rejection. It is therefore safe
// to retry after ErrIndeterminate.
//
// The outcome is kept for an hour, unless the unit configures otherwise. Panics, timeouts and
// handler errors other than a *HandlerError are not kept. A different request with the same id is
// rejected with the code "id-reused". An id has 1 to 4096 bytes. CallOnce needs a grid at level 3,
// and returns ErrInvalid below that.
func (g *Grid) CallOnce(ctx context.Context, id, unit, handler string, key, request []byte) ([]byte, error) {
	if g == nil {
		return nil, errNoGrid
	}
	if len(key) == 0 && id != "" {
		return g.callService(ctx, id, unit, handler, request)
	}
	return g.handle.CallOnce(ctx, id, unit, handler, key, request)
}

// invokeOnce is invoke for a call with an id. Every outcome goes through the log, guarded by a
// check of the deduplication record: a duplicate may be just ahead of this call, and may be the
// reason why the handler rejects it.
func (h *hostedHandler) invokeOnce(s *groupSource) ([]space.Op, error) {
	def := s.view.Definition(answerSpace)
	if def == nil {
		return nil, fmt.Errorf("%w: this member has not heard of space %s", ErrUnavailable, answerSpace)
	}
	key := dedupKey(s.run.call, s.view.Partitions())
	a, known, err := h.recall(&s.tx, key)
	switch {
	case err != nil:
		return nil, err
	case known:
		return a.appendTo(s.command(false)), nil
	}
	a.Response, err = h.execute(&s.tx, s, s.view.Abandon)
	if broken := s.commit(err == nil); broken != nil {
		return s.ops, broken
	}
	if err != nil && !a.refuse(h.g, err) {
		return a.appendTo(s.ops), nil
	}
	ops, err := h.remember(s.ops, s.run.call, def.ID, key, &a)
	if err != nil {
		return nil, err
	}
	return a.appendTo(ops), nil
}

// remember appends the write of a call's deduplication record.
func (h *hostedHandler) remember(ops []space.Op, call *cluster.Invocation, answers space.ID, key []byte, a *dedupRecord) ([]space.Op, error) {
	value, err := Marshal(a)
	if err != nil {
		return nil, err
	}
	return append(ops, space.Op{Code: space.OpWrite, Home: call.Partition, Space: answers, Key: key, Value: value, Kind: Fields, Lease: h.Remember}), nil
}

// recall reads the deduplication record of a call. If there is none, it returns the start of a new one, or for a
// lookup the refusal that says so.
func (h *hostedHandler) recall(tx *Tx, key []byte) (a dedupRecord, known bool, err error) {
	body := tx.handler.call.Body
	if h.Identity != nil {
		body = h.Identity(body)
	}
	request := space.Fingerprint(body)
	kept, err := tx.read(answerSpace, key, true)
	if _, lookup := hosting.CutLookup(tx.handler.call.ID); lookup && errors.Is(err, ErrNotFound) {
		return dedupRecord{Refused: true, Code: hosting.CodeUnrecorded, Message: "no outcome is recorded for this request id"}, true, nil
	}
	if errors.Is(err, ErrNotFound) {
		return dedupRecord{Request: request, Nonce: h.newNonce(tx, key)}, false, nil
	}
	if err == nil {
		err = Unmarshal(kept.Value, &a)
	}
	if err != nil {
		return a, false, err
	}
	if !bytes.Equal(a.Request, request) {
		a = dedupRecord{Refused: true, Code: codeIDReused, Message: "another request had this id: give each request its own"}
	}
	h.task.Count(hosting.Repeated)
	return a, true, nil
}

// refuse makes a handler's error the outcome. It reports whether the handler meant it, so that it is kept.
func (a *dedupRecord) refuse(g *Grid, err error) (meant bool) {
	refusal := g.refusalOf(err)
	a.Response, a.Refused, a.Code, a.Message = nil, true, rpc.SentCode(refusal), refusal.Message
	_, meant = errors.AsType[*HandlerError](err)
	return (meant || isViolation(err)) && refusal.Code != codePanic && router.TransientCode(err) == ""
}

// appendTo appends the operations that return the outcome to the caller: see responseOf in package handle.
func (a *dedupRecord) appendTo(ops []space.Op) []space.Op {
	if !a.Refused {
		return append(ops, respond(a.Response))
	}
	return append(ops, respond([]byte(a.Code)), space.Op{Code: space.OpRespond, Value: []byte(a.Message), Limit: cluster.Refused})
}

// dedupKey returns the key of a call's deduplication record: a hash of the request's identity,
// prefixed with the lowest numeric {tag} that maps to the call's partition. Every hash slot has
// such a tag.
func dedupKey(call *cluster.Invocation, partitions int) []byte {
	id, _ := hosting.CutLookup(call.ID)
	name := make([]byte, 0, 256)
	name = wire.AppendString(wire.AppendString(name, call.Unit), call.Handler)
	name = wire.AppendString(wire.AppendBytes(name, call.Key), id)
	sum := sha256.Sum256(name)
	tag := partitionTags(partitions)[call.Partition]
	return hex.AppendEncode(append(make([]byte, 0, len(tag)+32), tag...), sum[:16])
}

// lastTags caches the result of partitionTags. A process rarely uses grids of different sizes.
var lastTags atomic.Pointer[[]string]

// partitionTags returns the lowest numeric {tag} of each partition.
func partitionTags(partitions int) []string {
	if tags := lastTags.Load(); tags != nil && len(*tags) == partitions {
		return *tags
	}
	tags := make([]string, partitions)
	for n, missing := 0, partitions; missing > 0; n++ {
		number := strconv.Itoa(n)
		if p := space.PartitionOf([]byte(number), partitions); tags[p] == "" {
			tags[p] = "{" + number + "}"
			missing--
		}
	}
	lastTags.Store(&tags)
	return tags
}
