package resp

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/access"
)

const (
	// Databases is the number of databases that SELECT takes. Database 0 is the
	// space "default", database n the space "dbN", made by its first write.
	Databases = 16
	// DefaultUser is the user of AUTH with a password alone.
	DefaultUser = "default"
)

// CommandsConfig of a Commands. A zero optional field means its default.
type CommandsConfig struct {
	// Grid is where the entries are. Required.
	Grid *grid.Grid
	// Self is the name of the member in this process. Default: none, a door that
	// stands beside a remote grid.
	Self string
	// Version is the version of the program, for HELLO and INFO. Default "dev".
	Version string
	// Port is what INFO says of the listener. Default 7379.
	Port int
	// ClusterMode calls the grid a cluster, in INFO and CLUSTER NODES, also while it has
	// one member. Default false: it is one while there are several, and a single member
	// is a Redis without cluster support. Every member answers for every key either
	// way, so that clients need not know of the cluster.
	ClusterMode bool
	// AtomicMSET runs an MSET over several partitions as a transaction, as if it stood in
	// MULTI: it is atomic, takes three round trips in place of one, and has the limits of
	// a transaction. Default false: it is atomic in each partition.
	AtomicMSET bool
	// Authenticate reports whether a password is that of a user. Default: there
	// are no users and no passwords. A closed grid has its own, and does not ask.
	Authenticate func(user, password string) bool
	// Logger takes one line per state change and none per command. Default:
	// slog.Default().
	Logger *slog.Logger
}

// Commands answers Redis commands from a grid. It is the Handler of one Server.
//
// Commands of a pipeline that each consist of operations known from their
// arguments are gathered and sent as one batch; replies come in order. A command
// that needs several steps, such as RENAME, waits for those before it and runs
// by itself. Operations on one key take effect in the order in which they were
// sent; operations on different keys of one pipeline may take effect in any
// order.
//
// A transaction takes effect as a whole, whatever keys it has. Outside of one, MSET and
// DEL are atomic in each partition, but see [CommandsConfig.AtomicMSET]. What may have taken
// effect without an answer is reported as INDETERMINATE, never as a failure.
type Commands struct {
	config   CommandsConfig
	grid     *grid.Grid
	gate     *access.Gate // nil: the grid is open
	table    *Table
	actions  map[*Spec]commandAction
	server   atomic.Pointer[Server]
	started  time.Time
	runID    string
	errors   errorCounts
	setting  configSettings
	keyspace keyspaceCache
	status   clusterStatusCache
	meters   opMeters
	buffers  sync.Pool // of *desk
}

var (
	_ Handler = (*Commands)(nil)
	_ Binder  = (*Commands)(nil)
)

// commandAction says how a command is carried out.
type commandAction struct {
	// stage adds the operations of the command to the batch under way. It knows
	// from the arguments what to do, and so may be queued by MULTI.
	stage func(cs *connState, c Command)
	// unbatched takes over from stage, outside MULTI, for the forms of a command that cannot be
	// part of the batch. It reports whether this is one; then it has replied.
	unbatched func(cs *connState, c Command) bool
	// local replies from what session and member know, and may be queued.
	local func(cs *connState, c Command)
	// standalone carries the command out in several steps and replies. It runs when
	// everything before it is answered.
	standalone func(cs *connState, c Command)
	// onOverlay is alone on a draft, where nobody comes in between the steps. Without
	// it a command that takes steps cannot be queued by MULTI.
	onOverlay func(cs *connState, c Command)
	// stepwise tells the form of a command that takes alone from the one that
	// takes stage, if there are both.
	stepwise func(c Command) bool
	// immediate is a local command that takes effect within MULTI at once.
	immediate bool
	// op is what it is counted as.
	op opKind
	// need is what it takes in a closed grid.
	need requiredRight
}

// takesSteps reports whether a command is carried out by alone.
func (a *commandAction) takesSteps(c Command) bool {
	return a.standalone != nil && (a.stage == nil || a.stepwise(c))
}

// NewCommands returns the handler. It panics without a Grid.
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
	orDefault(&config.Port, 7379)
	h := &Commands{config: config, grid: config.Grid, table: NewTable(), started: time.Now(), runID: newRunID()}
	h.meters = metersOf(config.Grid)
	h.gate = config.Grid.Gate()
	needs := needsByName()
	h.actions = map[*Spec]commandAction{}
	for _, actions := range []map[string]commandAction{
		stringActions(), keyActions(), expiryActions(), hashActions(), scanActions(),
		transactionActions(), connectionActions(), serverActions(), clusterActions(), spaceActions(), aclActions(),
	} {
		for name, a := range actions {
			spec := h.table.byName[name]
			if spec == nil {
				panic("resp: " + name + " is not in the table")
			}
			a.op, a.need = opOf(spec), needs[name]
			h.actions[spec] = a
		}
	}
	return h
}

// newRunID returns the 40 hexadecimal digits by which tools tell one run of a
// server from the next.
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

// Table returns the table of the commands.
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
	cs.acquireBuffer()
	began := time.Since(h.started) // reads one clock, where time.Now reads two
	defer func() { cs.counts.end(&h.meters, time.Since(h.started)-began) }()
	for _, c := range commands {
		cs.counts.begin()
		cs.dispatch(c)
		if cs.counts.dispatched(); s.Closing() {
			return
		}
	}
	cs.flush()
	cs.releaseBuffer()
}

// Closed implements Handler.
func (h *Commands) Closed(s *Session) {
	if cs, ok := s.State.(*connState); ok {
		cs.login.end()
	}
	s.State = nil
}
