package rpc

import (
	"bytes"
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Remote is the Service of a member at the other end of a connection.
type Remote struct {
	conn    *wire.Conn
	binding ClusterBinding // nil: space numbers are not checked
	notices CommitNotices  // nil in a client
}

var _ Service = (*Remote)(nil)

// NewRemote returns the Service behind conn. The caller remains responsible for closing conn.
func NewRemote(conn *wire.Conn) *Remote { return &Remote{conn: conn} }

func (r *Remote) call(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	reply, err := r.conn.Call(ctx, kind, body)
	return reply, FromWire(err)
}

// State implements Service.
func (r *Remote) State(ctx context.Context) (*control.State, error) { return r.state(ctx, CallState) }

// AgreedState implements Service.
func (r *Remote) AgreedState(ctx context.Context) (*control.State, error) {
	return r.state(ctx, CallAgreed)
}

func (r *Remote) state(ctx context.Context, kind uint8) (*control.State, error) {
	e := &codec.Encoder{}
	e.Uint(uint64(space.NewestLevel))
	b, err := r.call(ctx, kind, e.B)
	if err != nil {
		return nil, err
	}
	s, err := control.ReadState(bytes.NewReader(b))
	if err != nil {
		return nil, Damaged(err)
	}
	return s, nil
}

// Hello implements Service.
func (r *Remote) Hello(ctx context.Context, g control.GroupID) ([]Greeting, error) {
	b, err := r.call(ctx, CallHello, wire.AppendBytes(nil, appendGroup(g)))
	if err != nil {
		return nil, err
	}
	gs, err := parseGreetings(b)
	return gs, Damaged(err)
}

// Await implements Service.
func (r *Remote) Await(ctx context.Context, g control.GroupID) error {
	_, err := r.call(ctx, CallAwait, wire.AppendBytes(nil, appendGroup(g)))
	return err
}

// Submit implements Service.
func (r *Remote) Submit(ctx context.Context, g control.GroupID, subs []Submission) []Outcome {
	if r.checksSpaces() {
		return r.submitChecked(ctx, g, subs)
	}
	return r.submit(ctx, g, subs)
}

func (r *Remote) submit(ctx context.Context, g control.GroupID, subs []Submission) []Outcome {
	outs := make([]Outcome, len(subs))
	asked := g
	if r.notices != nil && r.notices.Wanted(g) {
		asked |= wantsNotice
	}
	b, err := r.call(ctx, CallSubmit, appendSubmit(nil, asked, subs))
	if err == nil && asked != g {
		b = cutNotice(b, r.notices, g)
	}
	if err == nil {
		err = Damaged(parseOutcomes(b, outs))
	}
	if err != nil {
		for i := range outs {
			outs[i] = Outcome{Err: err}
		}
	}
	return outs
}

// Read implements Service.
func (r *Remote) Read(ctx context.Context, g control.GroupID, level Level, gets []Get) ([]Found, error) {
	if err := checkSpaces(ctx, r, gets, func(get *Get) space.ID { return get.Space }); err != nil {
		return nil, err
	}
	b, err := r.call(ctx, CallRead, AppendRead(nil, g, level, gets))
	if err != nil {
		return nil, err
	}
	found, err := ParseFound(b, len(gets))
	return found, Damaged(err)
}

// Match implements Service.
func (r *Remote) Match(ctx context.Context, g control.GroupID, level Level, q Match) (Matched, error) {
	if err := r.checkSpace(ctx, q.Space); err != nil {
		return Matched{}, err
	}
	b, err := r.call(ctx, CallMatch, appendMatch(nil, g, level, &q))
	if err != nil {
		return Matched{}, err
	}
	m, err := parseMatched(b)
	return m, Damaged(err)
}

// Invoke implements Service.
func (r *Remote) Invoke(ctx context.Context, g control.GroupID, c Invocation) ([]byte, error) {
	return r.call(ctx, CallInvoke, appendInvocation(nil, g, &c))
}

// follow reads a stream of CallFollow or CallFollowStructures.
func (r *Remote) follow(ctx context.Context, kind uint8, body []byte, send func(FollowItem) error) error {
	s, err := r.conn.Stream(ctx, kind, body)
	if err != nil {
		return FromWire(err)
	}
	// The error is ignored: nothing more can be done about the other end.
	defer func() { _ = s.Close() }()
	for {
		b, err := receiveItem(ctx, kind, s.Recv)
		if err != nil {
			return err
		}
		item, err := parseFollowItem(b)
		if err != nil {
			return Damaged(err)
		}
		if err := r.checkItem(ctx, &item); err != nil {
			return err
		}
		if err := send(item); err != nil {
			return err
		}
	}
}

// Control implements Service.
func (r *Remote) Control(ctx context.Context, c control.Command) (control.Reply, error) {
	if err := r.checkControl(ctx, c); err != nil {
		return control.Reply{}, err
	}
	b, err := r.call(ctx, CallControl, control.EncodeCommand(c))
	if err != nil {
		return control.Reply{}, err
	}
	reply, err := control.DecodeReply(b)
	return reply, Damaged(err)
}

// Operate implements Service.
func (r *Remote) Operate(ctx context.Context, request []byte) ([]byte, error) {
	return r.call(ctx, CallOperate, request)
}

// Inspect implements Service.
func (r *Remote) Inspect(ctx context.Context, what string) ([]byte, error) {
	return r.call(ctx, CallInspect, wire.AppendString(nil, what))
}

// HandOver implements Service.
func (r *Remote) HandOver(ctx context.Context, g control.GroupID) error {
	_, err := r.call(ctx, CallHandOver, wire.AppendBytes(nil, appendGroup(g)))
	return err
}
