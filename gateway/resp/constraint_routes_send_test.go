package resp

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// sendFunc sends writes, and returns the outcome of each.
type sendFunc func(r *routeRun, writes []fieldWrite) []error

// writeRoute creates the conditions under which writes take a route of docs/internals/write-path.md.
type writeRoute struct {
	send sendFunc
	// groups is the number of raft groups of three members. With 0 there is one member, and the caller is in its process.
	groups  int
	logged  bool // that member has a data directory
	workers bool
	// counts says that each write also adds to the counter, in the same transaction.
	counts bool
	// A route with onlyRemoves can break no other constraint than a parent's. One that is eventual has no constraints.
	onlyRemoves, eventual bool
}

// writeRoutes has the routes by their names in the manual.
var writeRoutes = map[string]writeRoute{
	"own request":                 {groups: 1, send: inTurn((*routeRun).sendAlone)},
	"shared request":              {groups: 1, send: concurrently(8, (*routeRun).sendAlone)},
	"coalesced command":           {groups: 1, send: concurrently(writesPerKind, (*routeRun).sendAlone)},
	"in place":                    {send: inTurn((*routeRun).sendAlone)},
	"in place, logged afterwards": {logged: true, send: concurrently(8, (*routeRun).sendAlone)},
	"checked":                     {groups: 3, send: (*routeRun).sendBatch},
	"pending":                     {groups: 1, eventual: true},

	"`Transact`, one command":      {groups: 1, send: inTurn(transacts(txnWork{}))},
	"`Transact`, two-phase commit": {groups: 3, send: inTurn(transacts(txnWork{Spreads: true}))},
	"`Transact`, queued in the client and locked on the leader": {
		groups: 1, counts: true, send: concurrently(24, transacts(txnWork{Counts: true})),
	},
	"`Transact`, on a snapshot": {groups: 1, send: inTurn((*routeRun).sendOnSnapshot)},

	"handler, in `Transact`":        {groups: 3, counts: true, send: concurrently(12, calls(txnWork{Counts: true, Spreads: true}))},
	"handler, routed":               {groups: 3, send: inTurn(calls(txnWork{Spreads: true}))},
	"method, on a worker":           {groups: 1, workers: true, send: concurrently(24, calls(txnWork{Takes: 5 * time.Millisecond}))},
	"handler, in a lane":            {groups: 1, send: concurrently(writesPerKind, calls(txnWork{}))},
	"handler, alone":                {groups: 1, send: concurrently(writesPerKind, calls(txnWork{Takes: time.Millisecond}))},
	"handler, queued on the leader": {groups: 1, counts: true, send: concurrently(writesPerKind, calls(txnWork{Counts: true}))},

	"scripts and `MULTI`s of a pipeline":                 {groups: 3, counts: true, send: (*routeRun).sendPipeline},
	"script, `MULTI` or multi-step command, in the port": {groups: 3, counts: true, send: sendsToPort(countingCommands)},
	"script, [on the leader](transactions.md#scripts-on-the-leader)": {
		groups: 1, send: sendsToPort(scriptWithOneKey),
	},

	"blocking take, one partition":  {groups: 1, onlyRemoves: true, send: inTurn(takesWhere("id"))},
	"blocking take, all partitions": {groups: 3, onlyRemoves: true, send: inTurn(takesWhere("v"))},
}

// run starts the grid that a route needs.
func (route writeRoute) run(t *testing.T, test func(*testing.T, *routeRun)) {
	const partitions = 6
	if route.logged {
		g, err := grid.Open(t.Context(), grid.Config{Dir: t.TempDir(), Partitions: partitions, Logger: quiet()})
		accesstest.Must(t, err)
		defer g.Close()
		accesstest.Must(t, g.Ready(t.Context()))
		test(t, &routeRun{t: t, g: g})
		return
	}
	if route.groups == 0 {
		gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) { test(t, &routeRun{t: t, g: c.Member(0), cluster: c}) })
		return
	}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		unit := func() *processingunit.Unit {
			u := processingunit.NewWith("routes", processingunit.Config{MethodsOnWorkers: route.workers})
			doWork.Handle(u, func(_ context.Context, tx *grid.Tx, w txnWork) (bool, error) { return true, w.do(tx) })
			return u
		}
		c.Deploy(unit)
		if route.workers {
			accesstest.Must(t, unit().DeployWorkers(t.Context(), c.Dial()))
		}
		for member := range 3 { // in virtual time, calls overlap only if a round trip takes some
			c.Slow(member, 100*time.Microsecond)
		}
		test(t, &routeRun{t: t, g: c.Dial(), cluster: c})
	}, func(c *grid.Config) { c.Partitions, c.Groups = partitions, route.groups })
}

func (w fieldWrite) entry() (grid.Entry, error) {
	fields := map[string]string{w.Field: w.Value}
	if w.DB == parentDB {
		fields["id"] = w.Key
	}
	value, err := grid.Marshal(fields)
	return grid.Entry{Key: []byte(w.Key), Kind: grid.Fields, Value: value}, err
}

func (r *routeRun) sendAlone(w fieldWrite) error { return r.sendBatch([]fieldWrite{w})[0] }

func (r *routeRun) sendBatch(writes []fieldWrite) []error {
	ctx, b, outcomes := r.t.Context(), r.g.NewBatch(), make([]error, len(writes))
	for _, w := range writes {
		def, err := r.g.Describe(ctx, w.spaceName())
		e, encodeErr := w.entry()
		switch err = errors.Join(err, encodeErr); {
		case err != nil:
			b.Refuse(err)
		case w.Field == "":
			b.Do(space.Op{Code: space.OpTake, Space: def.ID, Key: e.Key})
		default:
			b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: e.Key, Kind: e.Kind, Value: e.Value})
		}
	}
	if err := r.g.Run(ctx, b); err != nil {
		r.t.Error(err)
	}
	for n := range outcomes {
		_, outcomes[n] = b.Result(n)
	}
	return outcomes
}

// txnWork is a transaction with a write, and with what else decides its route.
type txnWork struct {
	Route   string `grid:"route,routing"`
	Write   fieldWrite
	Counts  bool // it contends for the counter
	Spreads bool // it writes to every group
	Takes   time.Duration
}

var doWork = processingunit.Method[txnWork, bool]{Unit: "routes", Name: "work"}

func (w txnWork) do(tx *grid.Tx) error {
	time.Sleep(w.Takes)
	if w.Counts {
		e, err := tx.Read("default", []byte(counterKey))
		if err != nil && !errors.Is(err, grid.ErrNotFound) {
			return err
		}
		n, _ := strconv.Atoi(string(e.Value))
		if err := tx.Write("default", grid.Entry{Key: []byte(counterKey), Value: []byte(strconv.Itoa(n + 1))}); err != nil {
			return err
		}
	}
	for i := 0; w.Spreads && i < 8; i++ {
		if err := tx.Write("default", grid.Entry{Key: fmt.Appendf(nil, "{%d}%s", i, w.Write.Key), Value: []byte("x")}); err != nil {
			return err
		}
	}
	if w.Write.Field == "" {
		_, err := tx.Delete(w.Write.spaceName(), []byte(w.Write.Key))
		return err
	}
	e, err := w.Write.entry()
	if err != nil {
		return err
	}
	return tx.Write(w.Write.spaceName(), e)
}

func transacts(like txnWork) func(*routeRun, fieldWrite) error {
	return func(r *routeRun, w fieldWrite) error {
		work := like
		work.Write = w
		return r.g.Transact(r.t.Context(), work.do)
	}
}

func calls(like txnWork) func(*routeRun, fieldWrite) error {
	return func(r *routeRun, w fieldWrite) error {
		work := like
		work.Route, work.Write = w.Key, w
		if work.Counts {
			work.Route = counterKey
		}
		_, err := doWork.Call(r.t.Context(), r.g, work)
		return err
	}
}

// sendOnSnapshot writes in the retry of a transaction that has only read, and has lost its validation.
func (r *routeRun) sendOnSnapshot(w fieldWrite) error {
	ctx, first := r.t.Context(), true
	return r.g.Transact(ctx, func(tx *grid.Tx) error {
		if !first {
			return txnWork{Write: w}.do(tx)
		}
		first = false
		for _, key := range []string{"a", "b"} {
			if _, err := tx.Read("default", []byte(key)); err != nil && !errors.Is(err, grid.ErrNotFound) {
				return err
			}
		}
		return r.g.Transact(ctx, func(other *grid.Tx) error {
			return other.Write("default", grid.Entry{Key: []byte("a"), Value: []byte(w.Key)})
		})
	})
}

func takesWhere(field string) func(*routeRun, fieldWrite) error {
	return func(r *routeRun, w fieldWrite) error {
		_, err := r.g.TakeMatch(r.t.Context(), w.spaceName(), grid.Template{field: w.Key}, grid.TakeOptions{Wait: time.Second, AllowScan: true})
		return err
	}
}

func (w fieldWrite) redisWords() []string {
	if w.Field == "" {
		return []string{"DEL", w.Key}
	}
	return []string{"HSET", w.Key, w.Field, w.Value}
}

func (w fieldWrite) luaCall() string {
	return "redis.call('" + strings.Join(w.redisWords(), "', '") + "')"
}

// countingCommands returns a MULTI block or a script, in turn, that makes a write and adds to the counter.
func countingCommands(n int, w fieldWrite) []string {
	if n%2 == 0 {
		return []string{"MULTI", strings.Join(w.redisWords(), " "), "SELECT 0", "INCR " + counterKey, "SELECT " + strconv.Itoa(w.DB), "EXEC"}
	}
	return []string{fmt.Sprintf(`EVAL "%s redis.call('select', 0) return redis.call('incr', '%s')" 0`, w.luaCall(), counterKey)}
}

func scriptWithOneKey(_ int, w fieldWrite) []string {
	return []string{fmt.Sprintf(`EVAL "return %s" 1 %s`, w.luaCall(), w.Key)}
}

// sendsToPort sends the commands of each write when those of the one before are answered.
func sendsToPort(commands func(int, fieldWrite) []string) sendFunc {
	return func(r *routeRun, writes []fieldWrite) []error {
		p, outcomes := r.connect(writes[0].DB), make([]error, len(writes))
		for n, w := range writes {
			sent := commands(n, w)
			r.sendCommands(p, sent)
			outcomes[n] = r.readOutcome(p, len(sent))
		}
		return outcomes
	}
}

func (r *routeRun) sendPipeline(writes []fieldWrite) []error {
	p, outcomes := r.connect(writes[0].DB), make([]error, len(writes))
	var all []string
	for n, w := range writes {
		all = append(all, countingCommands(n, w)...)
	}
	r.sendCommands(p, all)
	for n, w := range writes {
		outcomes[n] = r.readOutcome(p, len(countingCommands(n, w)))
	}
	return outcomes
}

// connect opens a port on every member, so that a leader can run scripts, and connects to one that does not lead.
func (r *routeRun) connect(db int) *portClient {
	for member := len(r.ports); member < 3; member++ {
		r.ports = append(r.ports, portOf(r.t, r.cluster.Member(member)))
	}
	p := r.ports[(r.cluster.Leader(counterKey)+1)%3]()
	p.expect("SELECT "+strconv.Itoa(db), `\+OK`)
	return p
}

func (r *routeRun) sendCommands(p *portClient, commands []string) {
	_, err := p.Write([]byte(strings.Join(commands, "\r\n") + "\r\n"))
	accesstest.Must(r.t, err)
}

// errInBlock is the failure of one command of a MULTI block. As in Redis, the other commands take effect.
var errInBlock = errors.New("a command of the block has failed")

// readOutcome reads the replies to some commands, and returns the error in the last one.
func (r *routeRun) readOutcome(p *portClient, commands int) error {
	var reply string
	for range commands {
		var err error
		reply, err = showReply(p.r)
		accesstest.Must(r.t, err)
	}
	switch {
	case strings.HasPrefix(reply, "-"):
		return errors.New(reply)
	case strings.HasPrefix(reply, "[-"):
		return fmt.Errorf("%w: %s", errInBlock, reply)
	}
	return nil
}
