package guard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/judge"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// service is a member as one caller may use it.
type service struct {
	caller
	inner rpc.Service
}

// Service returns what of inner is open to who.
func (g *Guard) Service(who *access.Who, inner rpc.Service) rpc.Service {
	return &service{caller{who, g}, inner}
}

// Server returns what answers on the connection of a client. It refuses what members ask each other.
func (g *Guard) Server(who *access.Who, inner rpc.Service, views rpc.Views) *rpc.Server {
	c := caller{who, g}
	return &rpc.Server{
		Service: g.Service(who, inner),
		Views:   userViews{who, views},
		MemberCall: func(context.Context, uint8, []byte) ([]byte, error) {
			return nil, c.has(membersOnly, "request of a member")
		},
		Export: func(context.Context, []byte, func([]byte) error) error {
			return rpc.ToWire(c.has(membersOnly, "export"))
		},
	}
}

// userViews names the caller to the member's views, which check the rights on their spaces.
type userViews struct {
	who   *access.Who
	inner rpc.Views
}

func (v userViews) Call(ctx context.Context, request []byte) ([]byte, error) {
	return v.inner.Call(access.With(ctx, v.who), request)
}

func (v userViews) Stream(ctx context.Context, request []byte, send func([]byte) error) error {
	return v.inner.Stream(access.With(ctx, v.who), request, send)
}

func (s *service) State(ctx context.Context) (*control.State, error) {
	return s.known(s.inner.State(ctx))
}

func (s *service) AgreedState(ctx context.Context) (*control.State, error) {
	return s.known(s.inner.AgreedState(ctx))
}

// known returns what the caller may know of a state.
func (s *service) known(state *control.State, err error) (*control.State, error) {
	// A client keeps a state until there is a newer one: the rights must not be older than it.
	s.g.gate.Sync()
	if err := cmp.Or(s.Ended(), err); err != nil {
		return nil, err
	}
	rules := s.Pass().Rules
	state = control.WithSpaces(control.WithAccess(control.WithBackups(state, seal.ForClients(state.Backups())), ""), rules.Know)
	switch {
	case rules.Allow(access.Need{Right: access.Operate}):
	case rules.Allow(access.Need{Right: access.Monitor}):
		state.Sinks = slices.Clone(state.Sinks)
		for i := range state.Sinks {
			state.Sinks[i].Config = ""
		}
		state.Readers = slices.Clone(state.Readers)
		for i := range state.Readers {
			state.Readers[i].Config = ""
		}
	default:
		state.Sinks, state.Readers = nil, nil
	}
	return state, nil
}

func (s *service) Hello(ctx context.Context, g control.GroupID) ([]rpc.Greeting, error) {
	if err := s.Ended(); err != nil {
		return nil, err
	}
	return s.inner.Hello(ctx, g)
}

func (s *service) Await(ctx context.Context, g control.GroupID) error {
	if err := s.Ended(); err != nil {
		return err
	}
	return s.inner.Await(ctx, g)
}

func (s *service) Read(ctx context.Context, g control.GroupID, level rpc.Level, gets []rpc.Get) ([]rpc.Found, error) {
	var newest space.ID
	for i := range gets {
		newest = max(newest, gets[i].Space)
	}
	if err := cmp.Or(s.Ended(), s.meet(ctx, newest)); err != nil {
		return nil, err
	}
	check := s.checker()
	for i := range gets {
		err := check.Lookup(gets[i].Space, gets[i].Key)
		switch {
		case err == nil:
		case i > 0: // the rest is asked for again
			return s.readAllowed(ctx, &check, g, level, gets[:i])
		case errors.Is(err, space.ErrNoSpace):
			return []rpc.Found{{Code: space.CodeNoSpace}}, nil
		default:
			return nil, err
		}
	}
	return s.readAllowed(ctx, &check, g, level, gets)
}

// readAllowed makes reads that have passed their check. Its answer ends before the first result that the user may not see.
func (s *service) readAllowed(ctx context.Context, check *access.Checker, g control.GroupID, level rpc.Level, gets []rpc.Get) ([]rpc.Found, error) {
	found, err := s.inner.Read(ctx, g, level, gets)
	for i := range found {
		switch refused := check.Found(gets[i].Space, gets[i].Key, found[i].Entry.Value); {
		case refused == nil:
		case i > 0:
			return found[:i], err
		default:
			return nil, refused
		}
	}
	return found, err
}

func (s *service) Match(ctx context.Context, g control.GroupID, level rpc.Level, q rpc.Match) (rpc.Matched, error) {
	return s.match(ctx, q, func(q rpc.Match) (rpc.Matched, error) { return s.inner.Match(ctx, g, level, q) })
}

func (s *service) Browse(ctx context.Context, g control.GroupID, level rpc.Level, q rpc.Browse) (rpc.Browsed, error) {
	return s.browse(ctx, q, func(q rpc.Browse) (rpc.Browsed, error) { return s.inner.Browse(ctx, g, level, q) })
}

func (s *service) Aggregate(ctx context.Context, g control.GroupID, level rpc.Level, q rpc.Aggregate) (rpc.Aggregated, error) {
	if err := s.whole(ctx, access.Read, q.Space); err != nil {
		return rpc.Aggregated{}, err
	}
	return s.inner.Aggregate(ctx, g, level, q)
}

func (s *service) Explain(ctx context.Context, g control.GroupID, q rpc.Match) (rpc.Explained, error) {
	if err := s.whole(ctx, access.Read, q.Space); err != nil {
		return rpc.Explained{}, err
	}
	return s.inner.Explain(ctx, g, q)
}

func (s *service) Invoke(ctx context.Context, g control.GroupID, call rpc.Invocation) ([]byte, error) {
	if err := s.mayCall(call.Unit, call.Body); err != nil {
		return nil, err
	}
	call.ID = s.requestID(call.Unit, call.ID)
	return s.inner.Invoke(ctx, g, call)
}

// Usher leaves a refusal to Invoke, which says why and writes it down.
func (s *service) Usher(ctx context.Context, g control.GroupID, call *rpc.Invocation, answer func(rpc.Outcome)) bool {
	inner, takes := s.inner.(rpc.Usher)
	if !takes || call.Unit == access.WriteUnit || s.May(access.Need{Right: access.Call, Name: call.Unit}) != nil {
		return false
	}
	id := call.ID
	call.ID = s.requestID(call.Unit, id)
	queued := inner.Usher(ctx, g, call, answer)
	if !queued {
		call.ID = id // Invoke gets the call next
	}
	return queued
}

func (s *service) LengthOf(call *rpc.Invocation) callroute.Report {
	if inner, takes := s.inner.(rpc.Usher); takes && s.May(access.Need{Right: access.Call, Name: call.Unit}) == nil {
		return inner.LengthOf(call)
	}
	return callroute.Report(callroute.Medium)
}

func (s *service) Follow(ctx context.Context, req rpc.FollowRequest, send func(rpc.FollowItem) error) error {
	return s.follow(ctx, req, send, s.inner.Follow)
}

func (s *service) Control(ctx context.Context, cmd control.Command) (control.Reply, error) {
	return s.control(ctx, cmd, s.inner.Control)
}

func (s *service) HandOver(ctx context.Context, g control.GroupID) error {
	if err := s.has(access.Operate, "hand over"); err != nil {
		return err
	}
	err := s.inner.HandOver(ctx, g)
	s.Audit(fmt.Sprint("hand over group ", g), err)
	return err
}

func (s *service) Inspect(ctx context.Context, what string) ([]byte, error) {
	word, name, _ := strings.Cut(what, " ")
	if err := s.Check(access.Need{Right: inspectRights[word], Name: name, For: "inspect " + word}); err != nil {
		return nil, err
	}
	return s.inner.Inspect(ctx, what)
}

func (s *service) Operate(ctx context.Context, request []byte) ([]byte, error) {
	// It is read by the same decoder as where it is carried out, so both see the same verb.
	var q struct {
		access.Envelope
		Sink  string `json:"sink"`
		Dir   string `json:"dir"`
		Space string `json:"space"`
	}
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, cmp.Or(s.Ended(), rpc.Malformed(err))
	}
	need := access.Need{Right: operateRights[q.Do], For: q.Do}
	if need.Right == access.Write || need.Right == access.Read {
		need.Name = q.Space
	}
	if err := s.Check(need); err != nil {
		return nil, err
	}
	switch q.Do {
	case access.Do:
		a, err := s.Administer(ctx, q.Request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a) //nolint:gosec // a new token is what was asked for
	case "reader-status", "backup-status", "backup-pending", "reader-ids", "reader-watermarks", "reader-zero-field": // too frequent for the audit log
		return s.inner.Operate(ctx, request)
	case "history-changes", "history-table":
		return s.inner.Operate(access.With(ctx, s.Who), request)
	case judge.DoAsk, judge.DoEnd:
		return s.operateVerdict(ctx, request)
	case "durable":
		return s.withoutReason(s.inner.Operate(ctx, request))
	}
	var answer []byte
	var err error
	if q.Dir != "" && !s.IsOperator() && !below(s.g.copyDir, q.Dir) {
		err = &access.Error{Kind: access.ErrDenied, Reason: "a user has copies made only below the member's --copy-dir (beside the member, --admin DIR takes any path)"}
	} else {
		answer, err = s.inner.Operate(ctx, request)
	}
	s.Audit(fmt.Sprintf("%s %.256s", q.Do, q.Sink+q.Dir), err)
	return answer, err
}

// operateVerdict lets a user propose the writes that the user could commit.
func (s *service) operateVerdict(ctx context.Context, request []byte) ([]byte, error) {
	var q judge.Request
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, rpc.Malformed(err)
	}
	if err := judge.Permit(new(s.checker()), &q.Proposal); err != nil {
		return nil, err
	}
	return s.inner.Operate(ctx, request)
}

// withoutReason keeps from users why a sink has refused a change: that may quote anybody's entry.
func (s *service) withoutReason(answer []byte, err error) ([]byte, error) {
	if err != nil || s.May(access.Need{Right: access.Operate}) == nil {
		return answer, err
	}
	var refusal map[string]json.RawMessage
	if err := json.Unmarshal(answer, &refusal); err != nil {
		return nil, err
	}
	if refusal != nil {
		refusal["reason"] = json.RawMessage(`"an operator finds the reason among the dead letters"`)
	}
	return json.Marshal(refusal)
}

func below(root, path string) bool {
	rel, err := filepath.Rel(root, path)
	return root != "" && err == nil && filepath.IsLocal(rel) && !slices.Contains(strings.Split(path, string(filepath.Separator)), "..")
}
