package rpc

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Server decodes requests from connections and dispatches them to a Service.
type Server struct {
	Service Service
	// MemberCall and Export handle requests between members. If nil, such requests are rejected.
	MemberCall wire.Handler
	Export     func(ctx context.Context, body []byte, send func([]byte) error) error
	// Views handles the requests of views. If nil, they are rejected.
	Views Views
	// Dispatch handles the requests about services, and checks their rights. If nil, they are rejected.
	Dispatch func(ctx context.Context, body []byte, send func([]byte) error) []byte
	// Channels handles publishing and subscribing, and checks their rights. If nil, they are rejected.
	Channels Channels
	// Notices may be nil.
	Notices CommitNotices
}

func parseGroup(body []byte) (control.GroupID, error) {
	p := wire.NewParser(body)
	g, _ := binary.Uvarint(p.Bytes(binary.MaxVarintLen32))
	if err := p.End(); err != nil {
		return 0, Malformed(err)
	}
	return control.GroupID(g), nil
}

// appendState encodes the state for the level that the requester supports. Version 0.1.0-dev sends
// no level, and ignores the level that others send.
func appendState(s *control.State, err error, asked []byte) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	level := space.LevelFirst
	if d := (&codec.Decoder{B: asked}); d.More() {
		level = codec.Level(d) // later releases may append fields
		if d.More() && d.Uint(codec.NoLimit) >= s.TableVersion {
			return nil, nil // see StateAfter
		}
	}
	var b bytes.Buffer
	err = control.AtLevel(s, level).Snapshot(&b)
	return b.Bytes(), err
}

// Call answers one request. It is a wire.Handler.
func (s *Server) Call(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	reply, err := s.answer(ctx, kind, body)
	if err == nil {
		return reply, nil
	}
	return nil, ToWire(err)
}

func (s *Server) answer(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	switch kind {
	case CallState:
		state, err := s.Service.State(ctx)
		return appendState(state, err, body)
	case CallAgreed:
		state, err := s.Service.AgreedState(ctx)
		return appendState(state, err, body)
	case CallHello:
		g, err := parseGroup(body)
		if err != nil {
			return nil, err
		}
		gs, err := s.Service.Hello(ctx, g)
		return appendGreetings(nil, gs), err
	case CallAwait:
		g, err := parseGroup(body)
		if err != nil {
			return nil, err
		}
		return nil, s.Service.Await(ctx, g)
	case CallSubmit:
		g, subs, err := parseSubmit(body)
		if err != nil {
			return nil, Malformed(err)
		}
		outs := s.Service.Submit(ctx, g&^wantsNotice, subs)
		return appendOutcomes(appendNotice(nil, s.Notices, g), outs), nil
	case CallRead:
		g, level, gets, err := ParseRead(body)
		if err != nil {
			return nil, Malformed(err)
		}
		found, err := s.Service.Read(ctx, g, level, gets)
		return AppendFound(nil, found), err
	case CallMatch:
		g, level, q, err := parseMatch(body)
		if err != nil {
			return nil, Malformed(err)
		}
		m, err := s.Service.Match(ctx, g, level, q)
		return AppendMatched(nil, &m), err
	case CallBrowse:
		g, level, q, err := ParseBrowse(body)
		if err != nil {
			return nil, Malformed(err)
		}
		b, err := s.Service.Browse(ctx, g, level, q)
		return AppendBrowsed(nil, &b), err
	case CallAggregate:
		g, level, q, err := ParseAggregate(body)
		if err != nil {
			return nil, Malformed(err)
		}
		a, err := s.Service.Aggregate(ctx, g, level, q)
		return AppendAggregated(nil, &a), err
	case CallExplain:
		g, _, q, err := parseMatch(body)
		if err != nil {
			return nil, Malformed(err)
		}
		e, err := s.Service.Explain(ctx, g, q)
		if err != nil {
			return nil, err
		}
		return appendExplained(&e)
	case CallInvoke:
		g, c, err := parseInvocation(body)
		if err != nil {
			return nil, Malformed(err)
		}
		return s.Service.Invoke(ctx, g, c)
	case CallControl:
		c, err := control.DecodeCommand(body)
		if err != nil {
			return nil, Malformed(err)
		}
		reply, err := s.Service.Control(ctx, c)
		return control.EncodeReply(reply), err
	case CallHandOver:
		g, err := parseGroup(body)
		if err != nil {
			return nil, err
		}
		return nil, s.Service.HandOver(ctx, g)
	case CallOperate:
		return s.Service.Operate(ctx, body)
	case CallInspect:
		p := wire.NewParser(body)
		what := p.String(MaxNameBytes)
		if err := p.End(); err != nil {
			return nil, Malformed(err)
		}
		return s.Service.Inspect(ctx, what)
	}
	if snapshots, ok := s.Service.(Snapshotter); ok && kind == CallSnapshot {
		return answerSnapshot(ctx, snapshots, body)
	}
	if kind == CallView && s.Views != nil {
		return s.Views.Call(ctx, body)
	}
	if kind == CallDispatch && s.Dispatch != nil {
		return s.Dispatch(ctx, body, nil), nil
	}
	if kind == CallChannels && s.Channels != nil {
		return s.Channels.Call(ctx, body)
	}
	if kind >= CallMember && s.MemberCall != nil {
		return s.MemberCall(ctx, kind, body)
	}
	return nil, &wire.Error{Code: CodeInvalid, Message: fmt.Sprintf("unknown request %d (is the other member newer?)", kind)}
}

// Stream answers one request for a stream. It is a wire.StreamHandler.
func (s *Server) Stream(ctx context.Context, kind uint8, body []byte, send func([]byte) error) error {
	if kind == CallExport && s.Export != nil {
		return s.Export(ctx, body, send)
	}
	if kind == CallParty || kind == CallShared {
		return s.serveCallBatch(ctx, kind == CallShared, body, send)
	}
	if kind == CallViewFeed && s.Views != nil {
		if err := s.Views.Stream(ctx, body, send); err != nil {
			return ToWire(err)
		}
		return nil
	}
	if kind == CallDispatch && s.Dispatch != nil {
		return send(s.Dispatch(ctx, body, send))
	}
	if kind == CallChannels && s.Channels != nil {
		return ToWire(s.Channels.Stream(ctx, body, send)) // it ends only with an error
	}
	if kind != CallFollow && kind != CallFollowStructures {
		return &wire.Error{Code: CodeInvalid, Message: fmt.Sprintf("unknown stream %d (is the other member newer?)", kind)}
	}
	return s.serveFollow(ctx, kind, body, send)
}
