package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// maxResyncs bounds the resyncs of one connection. A pump has at most one for each
// partition.
const maxResyncs = space.MaxPartitions

var errBadHandshake = errors.New("remote: a connection begins with one greeting")

// session is the server side of one connection.
type session struct {
	server   *Server
	nc       net.Conn
	previous *session      // the member's previous session; set by the handshake
	ended    chan struct{} // closed when all its requests have finished

	mu            sync.Mutex
	handshakeDone bool
	from          Greeting
	sink          FullSink // set by the handshake
	version       uint64   // likewise
	pieces        []byte   // of the request that is being received
	// resyncs are those under way, but for the one that is being worked on.
	resyncs map[uint64]datapump.Resync
	last    uint64 // the number of the latest resync
}

// call answers one request.
func (x *session) call(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	if kind == callHandshake {
		return nil, x.handshake(ctx, body)
	}
	body, err := x.reassemble(kind, body)
	if err != nil || kind == callPiece {
		return nil, err
	}
	reply, err := x.do(ctx, kind, body)
	if err != nil {
		return nil, toWire(err)
	}
	return reply, nil
}

// handshake validates the Greeting and accepts the connection, or returns the reason for rejecting
// it.
func (x *session) handshake(ctx context.Context, body []byte) error {
	from, err := parseGreeting(body)
	if err != nil {
		return toWire(err)
	}
	if !wire.MayBe(x.nc, from.Member) {
		return toWire(fmt.Errorf("remote: the certificate is not that of member %s", from.Member))
	}
	sink, err := x.server.cfg.Sink(from)
	if err != nil {
		return toWire(err)
	}
	x.mu.Lock()
	twice := x.from.Member != ""
	if !twice {
		x.from, x.sink, x.version = from, sink, greetingVersion(body)
	}
	x.mu.Unlock()
	if twice {
		return errBadHandshake
	}
	if err := x.server.register(ctx, x); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.handshakeDone = true
	x.server.cfg.Logger.Info("remote: a member feeds", "member", from.Member, "sink", from.Sink, "from", x.nc.RemoteAddr().String())
	return nil
}

// reassemble appends body to the pieces received so far, and returns the full request once its last
// piece has arrived. It fails before the handshake.
func (x *session) reassemble(kind uint8, body []byte) ([]byte, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case !x.handshakeDone:
		return nil, errBadHandshake
	case kind == callReplay, kind == callDrop:
		return body, nil // these may arrive between the pieces of another request
	case len(x.pieces)+len(body) > x.server.cfg.RequestBytes:
		x.pieces = nil
		return nil, fmt.Errorf("remote: one command has more than the %d bytes that a writer takes", x.server.cfg.RequestBytes)
	case len(x.pieces) > 0 || kind == callPiece:
		body = append(x.pieces, body...)
		x.pieces = nil
	}
	if kind == callPiece {
		x.pieces = body
	}
	return body, nil
}

// do executes a complete request.
func (x *session) do(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	p := wire.NewParser(body)
	switch kind {
	case callFence:
		f := parseFence(p)
		if err := p.End(); err != nil {
			return nil, err
		}
		standing, err := x.sink.Fence(ctx, f)
		reply := appendStanding(nil, &standing)
		if x.version >= elementsVersion {
			reply = wire.AppendBool(reply, datapump.TakesElements(x.sink))
		}
		return reply, err
	case callApply:
		batch, err := parseBatch(body)
		if err != nil {
			return nil, err
		}
		err = x.sink.Apply(ctx, batch)
		if partly, ok := errors.AsType[*datapump.PartlyRefusedError](err); ok {
			return appendPartly(nil, partly), nil
		}
		return nil, err
	case callBegin:
		return x.begin(ctx, p)
	case callWrite, callElements, callFinish, callAbort:
		return nil, x.continueResync(ctx, kind, p)
	case callReplay, callDrop:
		id := parseLetterID(p)
		if err := p.End(); err != nil {
			return nil, err
		}
		if kind == callDrop {
			return nil, x.sink.Drop(ctx, id)
		}
		return nil, x.sink.Replay(ctx, id)
	}
	return nil, fmt.Errorf("remote: nothing is done at request %d", kind)
}

// stream answers a request with the letters that it asks for.
func (x *session) stream(ctx context.Context, kind uint8, body []byte, send func([]byte) error) error {
	x.mu.Lock()
	handshakeDone := x.handshakeDone
	x.mu.Unlock()
	p := wire.NewParser(body)
	after, limit := parseLetterID(p), p.Uvarint()
	switch err := p.End(); {
	case !handshakeDone:
		return errBadHandshake
	case err != nil:
		return err
	case kind != callList:
		return fmt.Errorf("remote: there is no list %d", kind)
	}
	if err := sendLetters(ctx, x.sink, after, limit, send); err != nil {
		return toWire(err)
	}
	return nil
}

// begin starts a resync and answers with its number.
func (x *session) begin(ctx context.Context, p *wire.Parser) ([]byte, error) {
	to := parseTarget(p)
	if err := p.End(); err != nil {
		return nil, err
	}
	r, err := x.sink.BeginResync(ctx, to)
	if err != nil {
		return nil, err
	}
	x.mu.Lock()
	full := len(x.resyncs) >= maxResyncs
	if !full {
		x.last++
		x.resyncs[x.last] = r
	}
	id := x.last
	x.mu.Unlock()
	if full {
		r.Abort()
		return nil, fmt.Errorf("remote: more than %d resyncs at once", maxResyncs)
	}
	return binary.AppendUvarint(nil, id), nil
}

// continueResync runs the next step of a resync. If the resync has already finished or been
// aborted, the step fails with datapump.ErrFenced, except for an abort, which succeeds.
func (x *session) continueResync(ctx context.Context, kind uint8, p *wire.Parser) error {
	id := p.Uvarint()
	x.mu.Lock()
	r := x.resyncs[id]
	delete(x.resyncs, id)
	x.mu.Unlock()
	if r == nil {
		if kind == callAbort {
			return nil
		}
		return fmt.Errorf("%w: this resync is over", datapump.ErrFenced)
	}
	over, err := resyncStep(ctx, r, kind, p)
	if !over {
		x.mu.Lock()
		x.resyncs[id] = r
		x.mu.Unlock()
	}
	return err
}

// resyncStep runs one step and reports whether it ended the resync. A resync whose Finish failed
// must still be aborted.
func resyncStep(ctx context.Context, r datapump.Resync, kind uint8, p *wire.Parser) (over bool, err error) {
	switch kind {
	case callWrite:
		def, entries, err := parseStep(p)
		if err != nil {
			return false, err
		}
		return false, r.Write(ctx, &def, entries)
	case callElements:
		return false, writeElements(ctx, r, p)
	case callFinish:
		dead := parseLetters(p)
		if err := p.End(); err != nil {
			return false, err
		}
		err := r.Finish(ctx, dead)
		return err == nil, err
	}
	r.Abort()
	return true, nil
}

// abortResyncs aborts the resyncs that a closed connection left unfinished.
func (x *session) abortResyncs() {
	for _, r := range x.resyncs {
		r.Abort()
	}
}
