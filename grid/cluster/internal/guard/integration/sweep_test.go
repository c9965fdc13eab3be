package integration_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/guard"
	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

var must = accesstest.Must

func failure[T any](_ T, err error) error { return err }

// everyCommand returns a control command of each kind that the decoder knows, with fields of zero.
func everyCommand() map[string]control.Command {
	all := map[string]control.Command{"CreateSpace": &control.CreateSpace{Definition: space.Definition{Name: accesstest.Space}}}
	all["SetLimits"] = &control.SetLimits{} // a definition does not decode from zeros
	for kind := range 256 {
		for size := range 64 {
			if c, err := control.DecodeCommand(append([]byte{1, byte(kind)}, make([]byte, size)...)); err == nil {
				all[reflect.TypeOf(c).Elem().Name()] = c
			}
		}
	}
	return all
}

// A command, an operation, a verb or a word that is new fails here until it has a row.
func TestSweepHasEveryRow(t *testing.T) {
	for _, x := range []struct {
		files, pattern string
		table          map[string]access.Right
	}{
		{"../../../../internal/control/*.go", `func \(\w* ?\*(\w+)\) kind\(\)`, guard.ControlRights},
		{"../../../../internal/assembly/operate.go", `\tDo\w+ += "(\w+)"`, guard.OperateRights},
		{"../../../../internal/readers/manager.go", `\tDo\w+ += "([\w-]+)"`, guard.OperateRights},
		{"../../../inspect*.go", `\n\tcase "(\w+)":`, guard.InspectRights},
	} {
		files, _ := filepath.Glob(x.files)
		found := 0
		for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
			text, err := os.ReadFile(file)
			must(t, err)
			for _, m := range regexp.MustCompile(x.pattern).FindAllSubmatch(text, -1) {
				found++
				if _, ok := x.table[string(m[1])]; !ok {
					t.Errorf("%s of %s has no row in table.go", m[1], file)
				}
			}
		}
		if found == 0 {
			t.Errorf("nothing is found in %s", x.files)
		}
	}
	for code, rule := range access.OpRules {
		c := space.Command{Ops: []space.Op{{Code: space.OpCode(code)}}}
		if op := c.Ops[0].Code; op >= space.OpPutRow && op <= space.OpSweepRows && rule.Right == 0 {
			continue // only the host of a reader may send these
		}
		// A leader answers OpLock itself, so Validate does not know it.
		if known := c.Ops[0].Code == space.OpLock || !strings.Contains(fmt.Sprint(c.Validate()), "unknown operation"); known != (rule.Right != 0) {
			t.Errorf("operation %d: clients may send it: %t; its row: %v", code, known, rule)
		}
	}
}

// sweep is one role at the member port.
type sweep struct {
	*testing.T
	role  accesstest.Role
	tally func(*accesstest.Role, any, bool, bool)
	id    space.ID
}

func (s *sweep) expect(what any, right, level access.Right, err error) {
	s.Helper()
	s.tally(&s.role, fmt.Sprint(what, ": ", err), s.role.May(right, level), !access.Refused(err))
}

// Every purpose, request, operation and command gets the answer that the tables say, over TLS.
func TestSweepOfTheMemberPort(t *testing.T) {
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	tally, commands := accesstest.Tally(t), everyCommand()
	for _, role := range accesstest.Roles() {
		def, err := g.CreateSpace(t.Context(), space.Definition{Name: accesstest.Space})
		must(t, err)
		s := &sweep{t, role, tally, def.ID}
		var conn *wire.Conn
		who := g.Gate().Nobody(access.Origin{})
		role.Enter(t, g, func(token string) {
			dial := grid.Login{Token: token, CAFile: ca}.Dial
			s.purposes(dial, g.Node().Addr())
			conn, err = wire.Connect(t.Context(), dial, g.Node().Addr(), wire.PurposeRequests, 0)
			must(t, err)
			who, err = g.Gate().Login(t.Context(), "", token, access.Origin{})
			must(t, err)
		})
		if conn != nil {
			s.kinds(conn)
			s.methods(rpc.NewRemote(conn))
			s.snapshots(rpc.NewRemote(conn))
			s.submits(rpc.NewRemote(conn))
			s.commands(rpc.NewRemote(conn), commands, g)
			conn.Close()
		} else {
			plain, _ := wire.TCPDialer("")
			s.purposes(plain, g.Node().Addr())
		}
		s.party(g.Node().Guard(), who)
		s.inProcess(access.With(t.Context(), who), g)
	}
}

// Every request of a view is served to those who have its right on the whole space, and refused to
// all others. A new kind of request fails here until it has a row.
func TestSweepOfViews(t *testing.T) {
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	must(t, g.DropSpace(t.Context(), accesstest.Space))
	def, err := g.CreateSpace(t.Context(), space.Definition{Name: accesstest.Space, Mode: space.Eventual})
	must(t, err)
	id, start := byte(def.ID), append(wire.AppendBytes(nil, make([]byte, len(space.History{}))), 0)
	requests := []struct {
		name   string
		right  access.Right
		stream bool
		body   []byte
	}{
		{"Probe of the leaders", access.Read, false, []byte{1, id, 0, 0}},
		{"Probe of the member", access.Read, false, []byte{1, id, 1, 0}},
		{"Relay", access.Read, true, append([]byte{2, id}, slices.Repeat(start, g.Partitions())...)},
		{"Link", access.Read, true, []byte{3, id, 1, 0}},
		{"Push", access.Write, false, []byte{4, id, 1}},
		{"Wall", access.LoggedIn, false, []byte{5, id}},
	}
	tally, tried := accesstest.Tally(t), map[string]bool{}
	for _, role := range accesstest.Roles() {
		var conn *wire.Conn
		role.Enter(t, g, func(token string) {
			conn, err = wire.Connect(t.Context(), grid.Login{Token: token, CAFile: ca}.Dial, g.Node().Addr(), wire.PurposeRequests, 0)
			must(t, err)
		})
		if conn == nil {
			continue // see purposes
		}
		s, views := &sweep{t, role, tally, def.ID}, rpc.NewRemote(conn).Views(0)
		for _, r := range requests {
			if r.stream {
				err = views.Stream(t.Context(), r.body, func([]byte) error { return io.EOF })
			} else {
				_, err = views.Call(t.Context(), r.body)
			}
			if err != nil && !errors.Is(err, io.EOF) && !access.Refused(err) {
				t.Errorf("%s, %s: %v", role.Name, r.name, err)
			}
			tried[strings.Fields(r.name)[0]] = true
			s.expect(r.name, r.right, role.OnAll, err)
		}
		conn.Close()
	}
	text, err := os.ReadFile("../../../../internal/view/codec.go")
	must(t, err)
	if kinds := regexp.MustCompile(`request\w+ +requestKind = `).FindAll(text, -1); len(kinds) != len(tried) {
		t.Errorf("%d kinds of requests are tried, of %q", len(tried), kinds)
	}
}

func (s *sweep) purposes(dial wire.Dialer, addr string) {
	for p := range wire.PurposeSink + 2 {
		conn, err := wire.Connect(s.Context(), dial, addr, p, 0)
		must(s, err)
		s.tally(&s.role, p, p == wire.PurposeRequests && s.role.Name != "nobody", conn.Ping(s.Context()) == nil)
		conn.Close()
	}
}

// kinds tries the requests and streams that are no method of a Service. That includes CallPositions,
// which is for members only. TestSweepOfViews has the requests of views, and
// TestSweepOfServices in internal/service/dispatch those about services.
func (s *sweep) kinds(conn *wire.Conn) {
	served := func(err error) bool {
		return !access.Refused(rpc.FromWire(err)) && !strings.HasPrefix(fmt.Sprint(err), "unknown ")
	}
	for kind := uint8(1); kind <= wire.MaxKind; kind++ {
		if kind == rpc.CallDispatch {
			continue
		}
		if kind == rpc.CallChannels { // an empty message and a subscription, for the channel with the empty name
			s.tally(&s.role, "publish", s.role.May(access.Publish, 0), served(failure(conn.Call(s.Context(), kind, []byte{0, 0, 0}))))
			stream, err := conn.Stream(s.Context(), kind, []byte{0, 0})
			must(s, err)
			s.tally(&s.role, "subscribe", s.role.May(access.Subscribe, 0), served(failure(stream.Recv(s.Context()))))
			must(s, stream.Close())
			continue
		}
		if kind > rpc.CallBrowse && kind != rpc.CallOperate && kind != rpc.CallAgreed && kind != rpc.CallView && kind != rpc.CallSnapshot {
			s.tally(&s.role, fmt.Sprint("request ", kind), false, served(failure(conn.Call(s.Context(), kind, nil))))
		}
		if kind != rpc.CallFollow && kind != rpc.CallFollowStructures && kind != rpc.CallParty && kind != rpc.CallShared && kind != rpc.CallViewFeed {
			stream, err := conn.Stream(s.Context(), kind, []byte{0})
			must(s, err)
			s.tally(&s.role, fmt.Sprint("stream ", kind), false, served(failure(stream.Recv(s.Context()))))
		}
	}
}

func (s *sweep) methods(svc rpc.Service) {
	ctx, r, first := s.Context(), &s.role, []space.PartitionID{0}
	tried := map[string]bool{"Submit": true, "Control": true}
	try := func(method string, right, level access.Right, err error) {
		tried[strings.Fields(method)[0]] = true
		s.expect(method, right, level, err)
	}
	count := &aggregate.Spec{Columns: []aggregate.Column{aggregate.Count()}}
	try("State", access.LoggedIn, 0, failure(svc.State(ctx)))
	try("AgreedState", access.LoggedIn, 0, failure(svc.AgreedState(ctx)))
	try("Hello", access.LoggedIn, 0, failure(svc.Hello(ctx, 1)))
	try("Await", access.LoggedIn, 0, svc.Await(ctx, 1))
	try("Read", access.Read, r.OnKey, failure(svc.Read(ctx, 1, rpc.Local, []rpc.Get{{Space: s.id, Key: []byte(accesstest.Key)}})))
	try("Match", access.Read, r.OnSome, failure(svc.Match(ctx, 1, 0, rpc.Match{Space: s.id, Partitions: first, Limit: 1})))
	try("Browse", access.Read, r.OnSome, failure(svc.Browse(ctx, 1, 0, rpc.Browse{Space: s.id, Limit: 1})))
	try("Browse for a sum", access.Read, r.OnAll, failure(svc.Browse(ctx, 1, 0, rpc.Browse{Space: s.id, Limit: 1, Spec: count})))
	try("Aggregate", access.Read, r.OnAll, failure(svc.Aggregate(ctx, 1, 0, rpc.Aggregate{Space: s.id, Partitions: first, Spec: count})))
	try("Explain", access.Read, r.OnAll, failure(svc.Explain(ctx, 1, rpc.Match{Space: s.id, Partitions: first, Limit: 1})))
	try("Invoke", access.Call, 0, failure(svc.Invoke(ctx, 1, rpc.Invocation{Unit: accesstest.Unit, Handler: "h", Session: 1, Sequence: 1})))
	try("Follow", access.Read, r.OnSome, svc.Follow(ctx, rpc.FollowRequest{Space: s.id, From: []rpc.FollowFrom{{}}}, func(rpc.FollowItem) error { return io.EOF }))
	forView := rpc.FollowRequest{Space: s.id, From: []rpc.FollowFrom{{}}, View: &rpc.ViewOptions{}}
	try("Follow for a view", access.Read, r.OnSome, svc.Follow(ctx, forView, func(rpc.FollowItem) error { return io.EOF }))
	try("HandOver", access.Operate, 0, svc.HandOver(ctx, 7))
	for _, what := range append(slices.Collect(maps.Keys(guard.InspectRights)), "unknown") {
		try("Inspect "+what, guard.InspectRights[what], s.role.OnAll, failure(svc.Inspect(ctx, what+" "+accesstest.Space)))
	}
	for _, do := range append(slices.Collect(maps.Keys(guard.OperateRights)), "unknown") {
		try("Operate "+do, guard.OperateRights[do], s.role.OnAll, failure(svc.Operate(ctx,
			fmt.Appendf(nil, `{"do":"durable","DO":%q,"space":%q,"request":{"verb":"whoami"}}`, do, accesstest.Space))))
	}
	try("Operate with any path", 0, 0, failure(svc.Operate(ctx, fmt.Appendf(nil, `{"do":"copy","dir":%q}`, s.TempDir()))))
	for _, verb := range append(slices.Collect(maps.Keys(access.VerbRights)), "unknown") {
		try("Operate "+string(verb), access.VerbRights[verb], 0, failure(svc.Operate(ctx, fmt.Appendf(nil, `{"do":"access","request":{"verb":%q}}`, verb))))
	}
	for m := range reflect.TypeFor[rpc.Service]().Methods() {
		if !tried[m.Name] {
			s.Errorf("%s is not swept", m.Name)
		}
	}
}

// welcoming is a member with a line for every call. id is the request id that it has seen last.
type welcoming struct {
	rpc.Service
	id   string
	full bool // it enqueues no call
}

func (w *welcoming) LengthOf(*rpc.Invocation) callroute.Report {
	return callroute.Report(callroute.Short)
}

func (w *welcoming) Invoke(_ context.Context, _ control.GroupID, call rpc.Invocation) ([]byte, error) {
	w.id = call.ID
	return nil, nil
}

func (w *welcoming) Usher(_ context.Context, _ control.GroupID, call *rpc.Invocation, _ func(rpc.Outcome)) bool {
	w.id = call.ID
	return !w.full
}

// party tries a call of a party, which needs what a call by itself does and has its request id.
func (s *sweep) party(g *guard.Guard, who *access.Who) {
	var alone, ushered welcoming
	call := rpc.Invocation{Unit: accesstest.Unit, Handler: "h", ID: "id"}
	_, _ = g.Service(who, &alone).Invoke(s.Context(), 1, call) // see methods
	if g.Service(who, &welcoming{full: true}).(rpc.Usher).Usher(s.Context(), 1, &call, nil) || call.ID != "id" {
		s.Errorf("%s: a call that is not enqueued goes on with the request id %q", s.role.Name, call.ID)
	}
	in := g.Service(who, &ushered).(rpc.Usher).Usher(s.Context(), 1, &call, nil)
	s.tally(&s.role, "a call in a party", s.role.May(access.Call, 0), in)
	if ushered.id != alone.id {
		s.Errorf("%s: the request id is %q in a party and %q alone", s.role.Name, ushered.id, alone.id)
	}
}

func (s *sweep) op(code int) space.Op {
	return space.Op{Code: space.OpCode(code), Space: s.id, Key: []byte(accesstest.Key)}
}

func (s *sweep) expectOp(way string, code int, err error) {
	rule, level := access.OpRules[code], s.role.OnAll
	if rule.Keyed {
		level = s.role.OnKey
	}
	s.expect(fmt.Sprint("operation ", code, way), rule.Right, level, err)
}

// submits sends every operation alone and behind a prepare, all in one request.
func (s *sweep) submits(svc rpc.Service) {
	var subs []rpc.Submission
	add := func(ops ...space.Op) {
		c := space.Command{Session: 1, Sequence: 1, Ops: ops}
		subs = append(subs, rpc.Submission{Command: c.Append(nil)})
	}
	add(space.Op{Code: space.OpNack, Space: s.id, Mutations: []space.Mutation{{Code: space.MutUnset, Field: "n"}}})
	for code := range access.OpRules {
		add(s.op(code))
		add(space.Op{Code: space.OpPrepare, Txn: space.TxnID{Number: 1}}, s.op(code))
	}
	outs := svc.Submit(s.Context(), 1, subs)
	s.expect("a nack that changes", access.Write, s.role.OnAll, outs[0].Err)
	for i, out := range outs[1:] {
		s.expectOp(" submitted", i/2, out.Err)
	}
}

func (s *sweep) commands(svc rpc.Service, all map[string]control.Command, g *grid.Grid) {
	for name, right := range guard.ControlRights {
		switch c := all[name].(type) {
		case nil:
			s.Fatalf("everyCommand lacks %s", name)
		case *control.AlterSpace:
			c.Space = s.id
		case *control.DropSpace:
			c.Space = s.id
		}
		s.expect(name, right, s.role.OnAll, failure(svc.Control(s.Context(), all[name])))
		def, err := g.CreateSpace(s.Context(), space.Definition{Name: accesstest.Space})
		must(s, err)
		s.id = def.ID
	}
}

// inProcess tries every operation as a door would: in place, through the router, and in a transaction.
func (s *sweep) inProcess(ctx context.Context, g *grid.Grid) {
	for code := range access.OpRules {
		b := g.NewBatch()
		b.Do(s.op(code))
		must(s, g.Run(ctx, b))
		s.expectOp(" in place", code, failure(b.Result(0)))

		call := &router.Call{Ops: []space.Op{s.op(code)}}
		g.Node().Guard().Do(ctx, []*router.Call{call})
		s.expectOp(" routed", code, call.Err)
		s.expectOp(" transacted", code, g.Node().Guard().Transact(ctx, []*router.TxnPart{{Ops: call.Ops}}))
	}
	b := g.NewBatch()
	b.Get(s.id, []byte(accesstest.Key))
	must(s, g.Run(ctx, b))
	s.expect("a read in place", access.Read, s.role.OnKey, failure(b.Result(0)))
	get := &router.Lookup{Get: rpc.Get{Space: s.id, Key: []byte(accesstest.Key)}}
	g.Node().Guard().Read(ctx, rpc.Local, []*router.Lookup{get})
	s.expect("a read", access.Read, s.role.OnKey, get.Err)
	s.expect("a settled read", access.Read, s.role.OnKey, failure(g.Node().Guard().ReadSettled(ctx, get.Get)))
	s.expect("a call", access.Call, 0, failure(g.Call(ctx, accesstest.Unit, "h", get.Key, nil)))
	s.expect("a look", access.Monitor, 0, failure(g.Inspect(ctx, g.Node().Name(), "status")))
}
