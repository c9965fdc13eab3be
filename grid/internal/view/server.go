package view

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Call answers a request of a client's view, or of another member's. In a secured grid, ctx names
// the user. A view takes the right to read the whole space, and sending writes the right to write it.
func (s *Set) Call(ctx context.Context, request []byte) ([]byte, error) {
	p := wire.NewParser(request)
	kind, id := requestKind(p.Byte()), space.ID(p.Uvarint())
	switch kind {
	case requestWall:
		return appendWall(s.cfg.Member.Wall()), cmp.Or(access.From(ctx).Ended(), malformed(p.End()))
	case requestProbe:
		relayed, flush := p.Bool(), p.Bool()
		if err := p.End(); err != nil {
			return nil, malformed(err)
		}
		answer, err := s.answerProbe(ctx, id, relayed, flush)
		return appendProgress(&answer, s.clock.now()), err
	case requestPush:
		link := pending.LinkID(p.Uvarint())
		if err := p.Err(); err != nil {
			return nil, malformed(err)
		}
		v, err := s.served(ctx, id, access.Write, space.Eventual)
		if err != nil {
			return nil, err
		}
		return nil, v.eventual.accept(ctx, bytes.Clone(request[len(request)-p.Len():]), link|1)
	default:
		return nil, cmp.Or(access.From(ctx).Ended(), errUnknownRequest(kind))
	}
}

func (s *Set) answerProbe(ctx context.Context, id space.ID, relayed, flush bool) (progress, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if !relayed {
		if _, err := s.allowed(ctx, id, access.Read); err != nil {
			return progress{}, err
		}
		return s.leaders.ask(ctx, &s.clock, flush)
	}
	v, err := s.served(ctx, id, access.Read, space.Replicated)
	if err != nil {
		return progress{}, err
	}
	return v.progress(ctx, flush)
}

// Stream answers a request for a relay or a link, as [Set.Call] does. The stream ends when the user
// loses the right to read.
func (s *Set) Stream(ctx context.Context, request []byte, send func([]byte) error) error {
	p := wire.NewParser(request)
	kind, id := requestKind(p.Byte()), space.ID(p.Uvarint())
	switch kind {
	case requestRelay:
		v, err := s.served(ctx, id, access.Read, space.Replicated)
		if err != nil {
			return err
		}
		from := parsePositions(p, len(v.parts))
		if err := p.End(); err != nil {
			return malformed(err)
		}
		return v.whileAllowed(ctx, nil, func(ctx context.Context) error { return v.relay.serve(ctx, from, send) })
	case requestLink:
		v, err := s.served(ctx, id, access.Read, space.Eventual)
		if err != nil {
			return err
		}
		c := &pending.Cursor{Link: pending.LinkID(p.Uvarint()) | 1, Has: parseVector(p)}
		if err := p.End(); err != nil {
			return malformed(err)
		}
		return v.serveLink(ctx, c, send)
	default:
		return cmp.Or(access.From(ctx).Ended(), errUnknownRequest(kind))
	}
}

// serveLink tells the other end what this member has and whether it may write, and then sends the
// log. The link ends when that right changes, so that the client finds out by opening it again.
func (v *View) serveLink(ctx context.Context, c *pending.Cursor, send func([]byte) error) error {
	who, need := access.From(ctx), access.Need{Right: access.Write, Name: v.def.Name}
	denied := who.May(need)
	if err := send(appendLinked(v.eventual.vector(), denied)); err != nil {
		return err
	}
	return v.whileAllowed(ctx, func() bool { return (who.May(need) == nil) == (denied == nil) }, func(ctx context.Context) error {
		if wire.Relayed(ctx) { // the other end is a member
			return v.eventual.send(ctx, c, nil, send)
		}
		return v.eventual.send(ctx, c, nil, func(message []byte) error {
			err := send(message)
			v.relay.pace(ctx, message)
			return err
		})
	})
}

// whileAllowed runs serve until the view ends, the user may no longer read it, or unchanged returns
// false. unchanged may be nil.
func (v *View) whileAllowed(ctx context.Context, unchanged func() bool, serve func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(v.ctx, func() { cancel(v.errEnded()) })()
	if who := access.From(ctx); who != nil {
		var stop func()
		ctx, stop = who.While(ctx, func() error {
			err := who.Check(access.Need{Right: access.Read, Name: v.def.Name})
			if err == nil && unchanged != nil && !unchanged() {
				return errRightsChanged
			}
			return err
		})
		defer stop()
	}
	err := serve(ctx)
	return cmp.Or(context.Cause(ctx), err)
}

// errEnded is what clients are told of a view that has ended. They try again, here or elsewhere.
func (v *View) errEnded() error {
	return fmt.Errorf("%w: this member has closed its view of space %q", v.set.cfg.Unavailable, v.def.Name)
}

// allowed returns the definition of a space if the user has a right on all of it.
func (s *Set) allowed(ctx context.Context, id space.ID, right access.Right) (*space.Definition, error) {
	who := access.From(ctx)
	def, err := s.cfg.Cluster.Space(id)
	if err != nil {
		return nil, cmp.Or(who.Ended(), err)
	}
	if !who.Pass().Rules.Know(def.Name) {
		return nil, cmp.Or(who.Ended(), error(&access.Error{Kind: access.ErrDenied, Reason: "the user has no rule for this space"}))
	}
	return def, who.Check(access.Need{Right: right, Name: def.Name})
}

// served returns the member's loaded view of a space that has at least the given mode.
func (s *Set) served(ctx context.Context, id space.ID, right access.Right, mode space.Distribution) (*View, error) {
	def, err := s.allowed(ctx, id, right)
	if err != nil {
		return nil, err
	}
	if def.Mode < mode {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q is not %s", def.Name, mode)}
	}
	v := s.Table().Shared(id)
	if v == nil || v.ready(ctx) != nil || v.Err() != nil {
		return nil, fmt.Errorf("%w: this member has not loaded its view of space %q", s.cfg.Unavailable, def.Name)
	}
	return v, nil
}

func errUnknownRequest(kind requestKind) error {
	return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("unknown request %d of a view", kind), Hint: "is the other side newer?"}
}

func malformed(err error) error {
	if err == nil {
		return nil
	}
	return &space.Error{Code: space.CodeInvalid, Detail: "malformed request of a view: " + err.Error()}
}
