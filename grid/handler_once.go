package grid

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/access"
	"github.com/spacegrid/spacegrid/internal/hosting"
	"github.com/spacegrid/spacegrid/internal/wire"
)

const (
	// answerSpace has the answers to requests with an id. They are entries like any other, so
	// they survive whatever the effects of their requests survive.
	answerSpace = access.AnswerSpace
	maxIDBytes  = 4 * space.MaxKeyBytes // an id may be made of a key and some names
)

// dedupRecord is what a request with an id was told.
type dedupRecord struct {
	Request  []byte `grid:"request"` // its fingerprint
	Response []byte `grid:"response,omitempty"`
	Refused  bool   `grid:"refused,omitempty"`
	Code     string `grid:"code,omitempty"`
	Message  string `grid:"message,omitempty"`
}

// CallOnce is [Grid.Call] for a request that its caller may send again: from another
// process, through another port, or after the grid was restarted. Of all calls with the same
// unit, handler, key and id one takes effect, and the others get its response or its
// refusal. So it is safe to repeat one after ErrIndeterminate.
//
// The answer is kept for an hour, unless the unit says otherwise. A panic, a timeout and an
// error of the handler that is no *HandlerError are not kept. Another request under the same
// id is refused with the code "id-reused". An id has 1 to 4096 bytes; it needs a grid at
// level 3, and is ErrInvalid below.
func (g *Grid) CallOnce(ctx context.Context, id, unit, handler string, key, request []byte) ([]byte, error) {
	if err := g.checkCall(key); err != nil {
		return nil, err
	}
	if id == "" || len(id) > maxIDBytes {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("the request id has %d bytes", len(id)), Hint: fmt.Sprintf("1 to %d", maxIDBytes)}
	}
	if err := g.needLevel(ctx, space.LevelExact, "a request id"); err != nil {
		return nil, err
	}
	if _, ok := g.router.State().Space(answerSpace); !ok {
		_, err := g.CreateSpace(ctx, space.Definition{Name: answerSpace, Shape: space.ShapeFields})
		if err != nil {
			return nil, err
		}
	}
	return responseOf(g.router.InvokeOnce(ctx, id, unit, handler, space.PartitionOf(key, g.Partitions()), key, request))
}

// needLevel refuses what not all members may know yet.
func (g *Grid) needLevel(ctx context.Context, level space.Level, what string) error {
	if g.router.State().Level >= level {
		return nil
	}
	if err := g.router.Agree(ctx); err != nil || g.router.State().Level >= level {
		return err
	}
	return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s needs a grid at level %d", what, level), Hint: "finish the upgrade: see spacegrid upgrade status"}
}

// invokeOnce is invoke for a call with an id. Every outcome goes through the log, behind a
// check of the answer's entry: a twin may be just ahead, and be why the handler refuses.
func (h *hostedHandler) invokeOnce(tx *Tx) ([]space.Op, error) {
	def := tx.view.Definition(answerSpace)
	if def == nil {
		return nil, fmt.Errorf("%w: this member has not heard of space %s", ErrUnavailable, answerSpace)
	}
	key, a := dedupKey(tx.call, tx.view.Partitions()), dedupRecord{Request: space.Fingerprint(tx.call.Body)}
	kept, err := tx.read(answerSpace, key, true)
	if err == nil {
		var first dedupRecord
		if err := Unmarshal(kept.Value, &first); err != nil {
			return nil, err
		}
		if !bytes.Equal(first.Request, a.Request) {
			first = dedupRecord{Refused: true, Code: codeIDReused, Message: "another request had this id: give each request its own"}
		}
		h.task.Count(hosting.Repeated)
		return first.appendTo(tx.command(false)), nil
	}
	if !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	a.Response, err = h.run(tx)
	if tx.broken != nil {
		return tx.command(false), tx.broken
	}
	ops := tx.command(err == nil)
	if err != nil {
		refusal := refusalOf(err)
		a.Response, a.Refused, a.Code, a.Message = nil, true, refusal.Code, refusal.Message
		if _, meant := errors.AsType[*HandlerError](err); !meant || refusal.Code == codePanic {
			return a.appendTo(ops), nil
		}
	}
	value, err := Marshal(&a)
	if err != nil {
		return nil, err
	}
	return a.appendTo(append(ops, space.Op{Code: space.OpWrite, Space: def.ID, Key: key, Value: value, Kind: Fields, Lease: h.Remember})), nil
}

// appendTo appends the operations that carry the answer to its caller: see responseOf.
func (a *dedupRecord) appendTo(ops []space.Op) []space.Op {
	if !a.Refused {
		return append(ops, respond(a.Response))
	}
	return append(ops, respond([]byte(a.Code)), space.Op{Code: space.OpRespond, Value: []byte(a.Message), Limit: cluster.Refused})
}

// dedupKey returns the key of a call's answer: a hash of what names the request, behind the
// lowest number that as a {tag} puts it into the call's partition. Every hash slot has one.
func dedupKey(call *cluster.Invocation, partitions int) []byte {
	var name []byte
	for _, part := range []string{call.Unit, call.Handler, string(call.Key), call.ID} {
		name = wire.AppendString(name, part)
	}
	sum := sha256.Sum256(name)
	for n := int64(0); ; n++ {
		if tag := strconv.AppendInt(name[:0], n, 10); space.PartitionOf(tag, partitions) == call.Partition {
			return fmt.Appendf(nil, "{%s}%x", tag, sum[:16])
		}
	}
}
