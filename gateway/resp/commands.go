package resp

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/gateway/internal/cmdstats"
	"github.com/spacegrid/spacegrid/gateway/internal/slowlog"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

const (
	// Databases is the number of databases that SELECT accepts. Database 0 is the space "default".
	// Database N is the space "dbN", which its first write creates.
	Databases = 16
	// DefaultUser is the user for an AUTH that gives only a password.
	DefaultUser = "default"
)

// CommandsConfig configures [Commands]. An optional field that is zero takes its default.
type CommandsConfig struct {
	// Grid holds the entries. Required.
	Grid *grid.Grid
	// Self is the name of the member in this process. Default: empty, for a port that serves a
	// remote grid.
	Self string
	// Version is the program's version, as reported by HELLO and INFO. Default "dev".
	Version string
	// Port is the listener's port number, as reported by INFO. Default 7379.
	Port int
	// ClusterMode makes INFO and CLUSTER NODES report a cluster even if the grid has only one
	// member. Default false: several members are reported as a cluster, and a single member as a
	// Redis without cluster support. Either way, every member serves every key, so clients do not
	// need cluster support.
	ClusterMode bool
	// AtomicMSET runs an MSET that spans partitions as a transaction, as if it were inside MULTI.
	// It is then atomic, takes three round trips instead of one, and has the limits of a
	// transaction. Default false: MSET is atomic within each partition.
	AtomicMSET bool
	// SentinelNames are the names under which SENTINEL MASTERS lists the grid. Some clients, such as redis-py,
	// look for their master there. The other SENTINEL commands accept any name. Default: "mymaster".
	SentinelNames []string
	// Authenticate reports whether password is valid for user. Default: there are no users or
	// passwords. A secured grid uses its own users and never calls this function.
	Authenticate func(user, password string) bool
	// Logger receives one line per state change and none per command. Default: slog.Default().
	Logger *slog.Logger
}

// Commands is the [Handler] that runs Redis commands on a grid. Use it with one Server only.
//
// Pipelined commands are batched. If the operations of a command follow from its arguments alone,
// they are staged in a shared batch, and the replies are written in order after the batch has run.
// A multi-step command, such as RENAME, flushes the batch and then runs standalone. Within a
// pipeline, operations on the same key take effect in the order sent, and operations on different
// keys may take effect in any order. The scripts and MULTI blocks of a pipeline share commits.
//
// A transaction is atomic, whichever keys it uses. Outside a transaction, MSET and DEL are atomic
// within each partition, but see [CommandsConfig.AtomicMSET]. A command whose outcome is unknown
// gets an INDETERMINATE error and is never reported as failed.
type Commands struct {
	config   CommandsConfig
	blocked  blockedClients
	grid     *grid.Grid
	gate     *access.Gate // nil unless the grid is secured
	table    *Table
	actions  map[*Spec]commandAction
	server   atomic.Pointer[Server]
	started  time.Time
	runID    string
	errors   errorCounts
	setting  configSettings
	keyspace keyspaceCache
	status   clusterStatusCache
	masters  masterFinder
	monitors monitorList
	meters   opMeters
	scripts  scriptCache
	buffers  sync.Pool // of *pipelineBuffer
	overlays sync.Pool // of *txnOverlay
	// scriptsEvicted logs the first eviction of a loaded script.
	scriptsEvicted sync.Once
	// scriptTimeout is scriptTime, except in tests, whose results must not depend on the speed of the machine.
	scriptTimeout time.Duration
	scriptMemory  *budget.Pool    // nil if the member has no memory limit
	admission     *admission.Gate // nil if the grid is remote
	// scans limits the commands that iterate over a whole database. It is not the member's LongWork, which the pages need.
	scans *admission.LongWork
	// forwarded caches the scripts that other members have sent here, apart from those that clients can name.
	forwarded scriptCache
	// scriptsInPort turns off running scripts on leaders, for tests and benchmarks of the general route.
	scriptsInPort bool
	transactions  *hosting.PortCounts

	// uptime returns the time since started. It reads one clock, where time.Now reads two.
	uptime       func() time.Duration
	slowLog      *slowlog.Log
	latency      latencyHistory
	lookups      lookupTotals
	rates        rateSampler
	commandStats *cmdstats.Table
	statsIDs     map[*Spec]cmdstats.ID
	statsNames   []string              // by ID, less 1
	statsAtReset atomic.Pointer[Stats] // at the last CONFIG RESETSTAT
	// expiredAtReset is the member's count of expired keys at that time, and refusedLogins the count since.
	expiredAtReset, refusedLogins atomic.Int64

	bus  *pubsub.Bus // nil if the grid is remote
	feed keyFeed
	// plainShardClients counts the connections that have subscribed to a shard channel whose slot another member leads.
	plainShardClients atomic.Int64
}

var (
	_ Handler = (*Commands)(nil)
	_ Binder  = (*Commands)(nil)
)

// commandAction describes how a command is executed.
type commandAction struct {
	// stage adds the command's operations to the current batch. They follow from the arguments
	// alone, so the command can be queued in MULTI.
	stage func(cs *connState, c Command)
	// unbatched is tried before stage and local, outside MULTI only. If this form of the command cannot be
	// batched, it runs the command, replies and returns true.
	unbatched func(cs *connState, c Command) bool
	// local replies from the state of the session and the member. The command can be queued in
	// MULTI.
	local func(cs *connState, c Command)
	// standalone runs a multi-step command and replies. It is called after all earlier commands
	// have been answered.
	standalone func(cs *connState, c Command)
	// onOverlay replaces standalone on a txnOverlay, where no other client can write between the
	// steps. A multi-step command without it cannot be queued in MULTI.
	onOverlay func(cs *connState, c Command)
	// inScript replaces the other forms when a script calls the command. It must reply at once, and
	// has no effect outside the overlay.
	inScript func(cs *connState, c Command)
	// stepwise chooses between standalone (true) and stage (false) for a command that has both.
	stepwise func(c Command) bool
	// checkMode is called before standalone, if it is not nil.
	checkMode modeCheck
	// immediate marks a local command that runs at once inside MULTI instead of being queued.
	immediate bool
	// op is the operation under which the command appears in metrics.
	op opKind
	// id identifies the command in the command statistics.
	id cmdstats.ID
	// need is the right that the command requires in a secured grid.
	need requiredRight
}

// takesSteps reports whether c must run through standalone.
func (a *commandAction) takesSteps(c Command) bool {
	return a.standalone != nil && (a.stage == nil || a.stepwise(c))
}

// NewCommands returns a handler for config.Grid. It panics if Grid is nil.
func NewCommands(config CommandsConfig) *Commands {
	if config.Grid == nil {
		panic("resp: CommandsConfig.Grid is required")
	}
	if config.Logger == nil {
		config.Logger = slog.Default()
	}
	if config.Version == "" {
		config.Version = "dev"
	}
	if len(config.SentinelNames) == 0 {
		config.SentinelNames = []string{defaultSentinelName}
	}
	orDefault(&config.Port, 7379)
	h := &Commands{config: config, grid: config.Grid, table: NewTable(), started: time.Now(), runID: newRunID(), scriptTimeout: scriptTime}
	h.blocked.waiters.Poll = engine.Router(config.Grid).PollStructure
	h.masters.commands = h
	h.scans = admission.NewLongWork(admission.LongWorkSlots(), pageLease)
	h.meters = metersOf(config.Grid)
	h.uptime, h.slowLog = func() time.Duration { return time.Since(h.started) }, slowlog.New()
	h.initStats()
	h.gate = engine.Gate(config.Grid)
	h.bus, _ = engine.Host(h.grid).PubSub().(*pubsub.Bus)
	h.feed = keyFeed{grid: h.grid, bus: h.bus, keyspace: engine.Host(h.grid).Keyspace()}
	h.transactions = engine.Host(h.grid).PortCounts()
	if h.grid.Node() != nil {
		monitor := h.grid.Node().Monitor()
		h.scriptMemory, h.admission = monitor.Limits.Scripts, monitor.Admission
		_ = h.grid.Handle(access.PortUnit, "", leaderScripts{h}) // it replaces an earlier port's, and cannot fail on a member
	}
	needs, checks := needsByName(), modeChecks()
	h.actions = map[*Spec]commandAction{}
	all := []map[string]commandAction{
		structureActions(),
		stringActions(), keyActions(), expiryActions(), hashActions(), scanActions(),
		transactionActions(), connectionActions(), serverActions(), clusterActions(), spaceActions(), aclActions(),
		lockActions(),
		scriptActions(),
		pubsubActions(),
	}
	for _, set := range commandSets() {
		all = append(all, set.actions)
	}
	for _, actions := range all {
		for name, a := range actions {
			spec := h.table.byName[name]
			if spec == nil {
				panic("resp: " + name + " is not in the table")
			}
			a.op, a.id, a.need, a.checkMode = opOf(spec), h.statsIDs[spec], needs[name], checks[name]
			h.actions[spec] = a
		}
	}
	return h
}

// newRunID returns 40 random hexadecimal digits, which tools use to detect a server restart.
func newRunID() string {
	const digits = "0123456789abcdef"
	id := make([]byte, 40)
	for i := range id {
		id[i] = digits[rand.IntN(len(digits))]
	}
	return string(id)
}

// Bind implements Binder.
func (h *Commands) Bind(server *Server) {
	if h.gate != nil {
		server.config.RequireAuth = true
	}
	h.server.Store(server)
}

// Table returns the command table.
func (h *Commands) Table() *Table { return h.table }

// Serve implements Handler.
func (h *Commands) Serve(ctx context.Context, s *Session, commands []Command) {
	cs, ok := s.State.(*connState)
	if !ok {
		cs = newConnState(h, s)
		s.State = cs
	}
	if cs.ctx = ctx; h.gate != nil {
		cs.bindUser(ctx)
	}
	began := h.uptime()
	if cs.timedFrom = began; cs.admit(commands, began) {
		cs.timedFrom = h.uptime()
	}
	cs.acquireBuffer()
	cs.labels.events = h.feed.events().on()
	cs.barrier = waiterBarrier{since: h.blocked.waiters.Now()}
	defer func() {
		cs.leave(cs.timedFrom - began)
		h.lookups.take(&cs.lookups.lookupCounts)
		cs.counts.end(&h.meters, cs.timedFrom-began)
	}()
	for i, apartUntil := 0, 0; i < len(commands); {
		if i >= apartUntil && mayBeginTxn(commands[i]) && cs.admission.refusal == "" {
			answered, apart := cs.shareCommit(commands[i:])
			i, apartUntil = i+answered, i+apart
			continue
		}
		cs.counts.begin()
		cs.dispatch(commands[i])
		if cs.replies >= skipsNext {
			cs.advanceSkip()
		}
		if cs.barrier.written != nil && len(cs.pending) == 0 { // the command has run, and was not staged
			cs.announceWrites()
		}
		if cs.counts.dispatched(); s.Closing() {
			return
		}
		i++
	}
	s.setCommand(cs.lastSpec)
	cs.flush()
	cs.recordTimed()
	cs.releaseBuffer()
}

// Closed implements Handler.
func (h *Commands) Closed(s *Session) {
	if cs, ok := s.State.(*connState); ok {
		cs.endSubscriptions()
		cs.endTracking()
		cs.endMonitor()
		cs.login.end()
		cs.admission.end()
	}
	s.State = nil
}
