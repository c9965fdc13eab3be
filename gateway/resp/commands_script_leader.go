package resp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// A script whose declared keys share a partition is forwarded to that partition's leader, as a handler call. The
// leader's port runs it on an overlay as always, but that reads local memory, and the calls for a hot key are
// queued and committed in batches. The response has the encoded reply and the script's messages, and the calling
// port delivers both, so a retry repeats neither.
//
// The leader declines whatever it cannot finish, without effect. The script then runs in the calling port, which
// therefore produces all errors about limits and rights.

const (
	// leaderScriptSteps limits a run on a leader, or behind others in a shared commit, to some tens of milliseconds,
	// since others wait for it.
	leaderScriptSteps = 2_000_000
	// maxForwardedBytes limits the command that is forwarded.
	maxForwardedBytes = 256 << 10
	// unfitScriptPause is the number of runs for which a script stays in the port after a leader has found it unfit.
	unfitScriptPause = 64
)

// scriptRequest is an EVAL or an FCALL that is forwarded to a leader.
type scriptRequest struct {
	Args   [][]byte // the script is given by its digest, and a function by its library's digest followed by its name
	Source []byte   // only after the leader has asked for it
	DB     int
	Proto  int
	Events bool // writes are labelled for keyspace events
	// User and Rules are those of the caller in a secured grid, as the calling member knows them.
	User  string
	Rules []string
}

// scriptResponse is the outcome of a forwarded script.
type scriptResponse struct {
	Reply    []byte // empty if the leader needs the source
	Messages []*pubsub.Message
}

// evalStandalone runs a script outside MULTI.
func evalStandalone(cs *connState, c Command) {
	switch x, err := cs.evalOnLeader(c); {
	case err != nil:
		cs.replyTxnError(err)
	case x == nil:
		cs.execOneOnOverlay(c)
	default:
		cs.commands.transactions.Leader.Add(1)
		cs.noteDeclaredKeys(c)
		cs.afterCommit(x)
		protocol.WriteEncoded(cs.out, x.encoded)
	}
}

// evalOnLeader runs a script on the leader of its keys. It returns nil and no error if the script has had no
// effect, and must run in this port.
func (cs *connState) evalOnLeader(c Command) (*txnReplies, error) {
	s, key := cs.leaderRoute(c)
	if s == nil {
		return nil, nil
	}
	request := scriptRequest{Args: slices.Clone(c.Args), DB: cs.session.DB(), Proto: cs.out.Proto(), Events: cs.labels.events}
	if request.Args[1] = []byte(s.digest); s.library != nil {
		request.Args[1] = append(request.Args[1], c.Args[1]...)
	}
	if who := cs.login.who; who != nil {
		pass := who.Pass()
		if pass.Err != nil {
			return nil, nil //nolint:nilerr // the port reports it
		}
		request.User = who.User()
		for _, rule := range pass.Rules {
			request.Rules = append(request.Rules, rule.String())
		}
	}
	response, err := cs.forward(key, &request)
	if err == nil && len(response.Reply) == 0 {
		request.Source = []byte(s.source)
		response, err = cs.forward(key, &request)
	}
	switch {
	case errors.Is(err, hosting.ErrPortUnfit):
		s.portRuns.Store(unfitScriptPause)
		return nil, nil
	case errors.Is(err, hosting.ErrPortBusy):
		return nil, nil
	case err != nil:
		return nil, err
	}
	x := &txnReplies{encoded: response.Reply, messages: response.Messages}
	if text, failed := bytes.CutPrefix(x.encoded, []byte("-")); failed {
		x.errorReplies = []string{string(bytes.TrimSpace(text))}
	}
	return x, nil
}

// leaderRoute returns the script of a command and the key at whose leader and in whose queue it runs. The script
// is nil if it must run in this port, or if the command is wrong.
func (cs *connState) leaderRoute(c Command) (s *script, key []byte) {
	h := cs.commands
	state := engine.Router(h.grid).State()
	def, exists := state.Space(databaseName(cs.session.DB()))
	keys, _, refusal := splitEval(c)
	switch {
	case h.scriptsInPort, h.grid.Node() == nil, state.Level < space.LevelStructures, !exists, def.Mode == space.Eventual,
		refusal != "", c.Size() > maxForwardedBytes, len(keys) == 0 && !def.Together, !cs.samePartition(keys):
		return nil, nil
	case cs.tracking != nil: // its keys must be noted here before they are read
		return nil, nil
	}
	switch spec, _ := h.table.Resolve(c); {
	case spec.isFCall():
		s, _, _ = cs.findFunction(string(c.Args[1]))
	case strings.HasPrefix(spec.Name, "evalsha"):
		s = h.scripts.get(strings.ToLower(string(c.Args[1]))) // the port fetches one that is not cached
	default:
		s, _ = h.scripts.compile(c.Args[1])
	}
	if s == nil || s.portRuns.Load() > 0 && s.portRuns.Add(-1) >= 0 {
		return nil, nil
	}
	if len(keys) == 0 || checkKey(keys[0]) != nil {
		return s, []byte(s.digest)
	}
	return s, keys[0]
}

// forward sends a request to the leader of a key, with the rights of the member.
func (cs *connState) forward(key []byte, request *scriptRequest) (response scriptResponse, err error) {
	body, err := grid.Marshal(request)
	if err != nil {
		return response, fmt.Errorf("%w: %w", hosting.ErrPortUnfit, err)
	}
	// The call may outlive a caller that gives up, and key is part of the connection's buffer.
	body, err = cs.commands.grid.Call(access.With(cs.ctx, nil), access.PortUnit, databaseName(request.DB), bytes.Clone(key), body)
	if err == nil && grid.Unmarshal(body, &response) != nil {
		err = grid.ErrIndeterminate
	}
	return response, err
}

// leaderScripts is the handler that runs forwarded scripts.
type leaderScripts struct{ *Commands }

// Serve implements grid.Handler. Any error declines the script.
func (h leaderScripts) Serve(ctx context.Context, tx *grid.Txn, body []byte) (response []byte, err error) {
	defer func() {
		if r := recover(); r != nil { // commands assume one state, and a run that will be discarded may see several
			h.config.Logger.Debug("a forwarded script has panicked", "panic", r, "stack", string(debug.Stack()))
			err = hosting.ErrPortUnfit
		}
	}()
	request, err := h.parse(body)
	if err != nil {
		return nil, err
	}
	s, err := h.script(request)
	if err != nil {
		return nil, err
	}
	if s == nil {
		return grid.Marshal(&scriptResponse{})
	}
	session := &Session{Out: NewWriter(&txnReplies{}), client: Client{DB: request.DB}}
	session.SetProto(request.Proto)
	cs, port := newConnState(h.Commands, session), hosting.OptionsOf(ctx).Txn
	if h.gate != nil {
		rules, err := access.ParseRules(request.Rules...)
		if err != nil {
			return nil, err
		}
		cs.login.who = h.gate.Delegate(request.User, rules)
	}
	cs.ctx, cs.forwarded, cs.labels.events = access.With(ctx, cs.login.who), s, request.Events
	cs.acquireBuffer()
	x, err := cs.buildOverlay(tx.Tx, []Command{{Args: request.Args}}, nil)
	labels := cs.labels.overlay
	if cs.releaseBuffer(); err != nil {
		return nil, err
	}
	port.Who = cs.login.who
	if labels != nil {
		port.Labeler = func(id space.ID, key []byte) *space.Label { return labels[entryKey{id, string(key)}] }
	}
	return grid.Marshal(&scriptResponse{Reply: x.encoded, Messages: x.messages})
}

// parse decodes and validates a request. In a grid without users, any client can send one.
func (h leaderScripts) parse(body []byte) (*scriptRequest, error) {
	r := &scriptRequest{}
	if err := grid.Unmarshal(body, r); err != nil {
		return nil, err
	}
	if len(r.Args) == 0 || r.DB < 0 || r.DB >= Databases || r.Proto != 2 && r.Proto != 3 {
		return nil, hosting.ErrPortUnfit
	}
	if spec, _ := h.table.Resolve(Command{Args: r.Args}); spec == nil || !spec.isEval() {
		return nil, hosting.ErrPortUnfit
	}
	return r, nil
}

// script returns the script of a request, or nil if its source is needed. It leaves the name of a function in r.Args.
func (h leaderScripts) script(r *scriptRequest) (*script, error) {
	digest, compile := string(r.Args[1]), h.forwarded.compile
	if spec, _ := h.table.Resolve(Command{Args: r.Args}); spec.isFCall() {
		const n = len(libraryMark) + digestLength
		if len(digest) < n || !strings.HasPrefix(digest, libraryMark) {
			return nil, hosting.ErrPortUnfit
		}
		digest, r.Args[1], compile = digest[:n], r.Args[1][n:], h.forwarded.compileLibrary
	}
	if s := h.scripts.get(digest); s != nil {
		return s, nil
	}
	if len(r.Source) > 0 || digest == digestOf(nil) {
		return compile(r.Source)
	}
	return h.forwarded.get(digest), nil
}

// receivers counts the subscribers that a script's message would reach.
func (cs *connState) receivers(to pubsub.Topic) (int, error) {
	if cs.forwarded != nil {
		return hosting.OptionsOf(cs.ctx).Txn.Receivers(to)
	}
	return cs.commands.bus.Receivers(cs.ctx, to)
}

// leaderDeclines returns an error if a leader cannot answer a script's call as the calling port would. spec and
// refusal are the results of admit.
func leaderDeclines(spec *Spec, refusal string) error {
	switch {
	case strings.HasPrefix(refusal, "NOPERM"): // the calling member audits it
		return access.ErrDenied
	case refusal != "", spec.Keys.First > 0, spec.Flags&MovableKeys != 0, slices.Contains([]string{"time", "publish", "ping", "echo"}, spec.Name):
		return nil
	}
	return hosting.ErrPortUnfit // it is about the connection, the member or a whole database
}
