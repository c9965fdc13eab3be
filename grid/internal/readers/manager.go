package readers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/judge"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// The verbs of a Request.
const (
	DoAwait  = "reader-await"  // answers once every partition has tied the reader's spaces to it
	DoCheck  = "reader-check"  // answers with a Checked
	DoStatus = "reader-status" // answers with this member's part of each status, as overview.ReaderReports
	DoVerify = "reader-verify" // answers with a Comparison for each table
	// DoWatermarks answers with the replicated watermarks of the reader's sink, for those of the partitions that the member has.
	DoWatermarks = "reader-watermarks"
)

const (
	// connectorPrefix and a reader's name form the name of its connector.
	connectorPrefix = "reader/"
	// lookupTroubleTime is how long a failed look-up is reported, unless a later one succeeds.
	lookupTroubleTime = time.Minute
)

// Request is a request to one member, in the JSON of Service.Operate.
type Request struct {
	Do     string `json:"do"`
	Reader string `json:"reader,omitempty"`
	Kind   string `json:"kind,omitempty"`
	Config string `json:"config,omitempty"`
	// Table and Columns limit source.DoReload to some columns of one table. The reader need not be paused then.
	Table   string   `json:"table,omitempty"`
	Columns []string `json:"columns,omitempty"`
	// Announce and KeepEntries are as in source.ResumeRequest.
	Announce    bool `json:"announce,omitempty"`
	KeepEntries bool `json:"keep_entries,omitempty"`
	// Partitions are those of DoWatermarks.
	Partitions []space.PartitionID `json:"partitions,omitempty"`
	// Version is that of the sender's control state. The answer is of that state or a later one.
	Version uint64 `json:"version,omitempty"`
}

// Grid is the part of the grid's API that readers use.
type Grid interface {
	CheckDelivered(ctx context.Context, sink string, spaces ...string) error
	FlushSink(ctx context.Context, name string) error
	ResyncSink(ctx context.Context, name string) error
	WaitReader(ctx context.Context, name string) error
	Wall() time.Time
}

// Config is what a Manager works with.
type Config struct {
	Node    *cluster.Node
	Grid    Grid
	Kinds   map[string]source.Kind
	Cluster string        // its name
	MaxLag  time.Duration // above it a reader is behind
	Logger  *slog.Logger
	// Waits counts the transactions that have asked this member for a verdict. It may be nil.
	Waits func(*cluster.Reader) map[judge.Cause]uint64
}

// Manager is a member's part in all readers. Its methods may be called concurrently.
type Manager struct {
	Config
	router  *cluster.Router
	closing sync.WaitGroup // sources of removed readers
	ids     idBlocks
	zeros   zeroFields

	mu      sync.Mutex
	runs    map[uint64]*run       // by the reader's number
	finders map[uint64]*rowFinder // by the reader's number
}

// rowFinder is a member's connection for the look-ups of one reader.
type rowFinder struct {
	*database
	config  string // that it is for
	resumed atomic.Bool
	// The Manager's lock guards these.
	queries uint64
	failure error
	failed  time.Time
}

// database is an open source with the tables of its reader.
type database struct {
	source.Source
	tables []source.Table
	state  func() *cluster.State // for the aliases of their spaces
}

// Start returns a Manager, and offers the member as a host of readers.
func Start(c Config) *Manager {
	m := &Manager{Config: c, router: c.Node.Router(), runs: map[uint64]*run{}, finders: map[uint64]*rowFinder{}}
	c.Node.Connectors().Register(m.connectors)
	c.Node.Monitor().Extend(func(s *overview.Sample) { s.Readers, s.ZeroFields = m.statuses(), m.zeros.current(m.router.State()) })
	return m
}

// Close releases the connections. The node must have been closed.
func (m *Manager) Close() {
	m.ids.close()
	m.closeFinders(nil)
	m.closing.Wait()
}

// connectors lists the readers that this member can host.
func (m *Manager) connectors() (list []connector.Connector) {
	state := m.router.State()
	m.closeFinders(state.Readers)
	if m.Node.Monitor().Seal.State().Refusal(seal.Request) != nil {
		return nil // the primary needs the readers' positions in their databases
	}
	for _, r := range state.Readers {
		if _, known := m.Kinds[r.Kind]; known {
			pause := pauseOf(state, &r)
			list = append(list, connector.Connector{
				Name: connectorPrefix + r.Name, Revision: fmt.Sprint(r.Number, r.Removing, pause, crc64.Checksum([]byte(r.Config), crc64.MakeTable(crc64.ISO))),
				Run: func(ctx context.Context, term uint64) error { return m.host(ctx, r, pause, term) },
			})
		}
	}
	return list
}

// closeFinders closes the connections of all readers but the given ones, and those of earlier settings, in the background.
func (m *Manager) closeFinders(keep []cluster.Reader) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for number, f := range m.finders {
		if !slices.ContainsFunc(keep, func(r cluster.Reader) bool { return r.Number == number && r.Config == f.config }) {
			delete(m.finders, number)
			if f.database != nil {
				m.closing.Go(func() { m.close(f.database) })
			}
		}
	}
}

// host runs a reader until ctx ends.
func (m *Manager) host(ctx context.Context, reader cluster.Reader, pause pause, term uint64) error {
	r := newRun(m, reader, term)
	r.pause = pause
	m.mu.Lock()
	m.runs[reader.Number] = r
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.runs, reader.Number)
	}()
	defer m.Node.Connectors().Handle(connectorPrefix+reader.Name, r.answer)()
	if pause.reload {
		if err := r.detachSink(ctx); err != nil {
			return err
		}
	}
	return r.loop(ctx)
}

// answer handles a request to the host. An empty one says that the tables have been verified. Any other is a Request
// to read columns again, and is answered with the reason for a refusal, if there is one.
func (r *run) answer(ctx context.Context, request []byte) ([]byte, error) {
	if len(request) == 0 {
		r.progress.update(func(s *overview.Reader) { s.Reloaded = "" })
		return nil, nil
	}
	var q Request
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	if err := r.owned.refresh(ctx, q.Table, q.Columns); err != nil {
		return []byte(err.Error()), ctx.Err()
	}
	return nil, nil
}

// refresh passes a request to read columns again to the reader's host.
func (m *Manager) refresh(ctx context.Context, name string, request []byte) ([]byte, error) {
	if _, err := m.named(name); err != nil {
		return nil, err
	}
	refusal, err := m.Node.Connectors().Call(ctx, connectorPrefix+name, request)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: the host of reader %s: %w", cluster.ErrUnavailable, name, err)
	case len(refusal) > 0:
		return nil, invalid(errors.New(string(refusal)))
	}
	return json.Marshal(nil)
}

// open opens the source of a reader. It does not connect.
func (m *Manager) open(name, kindName, config string) (*database, error) {
	return m.openWith(kindName, source.Settings{Name: name, Config: config})
}

// openWith is open with all settings but the Cluster and the Logger.
func (m *Manager) openWith(kindName string, s source.Settings) (*database, error) {
	kind, known := m.Kinds[kindName]
	if !known {
		return nil, fmt.Errorf("the program of member %s does not know readers of kind %q", m.Node.Name(), kindName)
	}
	tables, err := kind.Tables(s.Config)
	if err != nil {
		return nil, err
	}
	s.Cluster, s.Logger = m.Cluster, m.Logger.With("reader", s.Name)
	src, err := kind.Open(s)
	if err != nil {
		return nil, fmt.Errorf("member %s: %w", m.Node.Name(), err)
	}
	return &database{src, tables, m.router.State}, nil
}

func (m *Manager) close(db *database) {
	if err := db.Close(); err != nil {
		m.Logger.Warn("closing a reader's database failed", "err", err)
	}
}

// followed reports whether the reader needs the database's log.
func (db *database) followed() bool {
	return slices.ContainsFunc(db.tables, func(t source.Table) bool { return t.Owner == source.OwnerDatabase || t.Follow })
}

func (db *database) shares() bool {
	return slices.ContainsFunc(db.tables, func(t source.Table) bool { return t.Shared })
}

// FindRows looks up keys of a reader's space, and returns the rows with the lease that they get.
func (m *Manager) FindRows(ctx context.Context, id space.ID, keys [][]byte) ([]source.Row, time.Duration, error) {
	state := m.router.State()
	def, ok := state.SpaceByID(id)
	at := slices.IndexFunc(state.Readers, func(r cluster.Reader) bool { return ok && r.Number == def.Source.Number })
	if at < 0 {
		return nil, 0, fmt.Errorf("space %d has no reader", id)
	}
	f, db, err := m.finder(&state.Readers[at])
	var rows []source.Row
	var lease time.Duration
	if err == nil && f.paused(state, &state.Readers[at]) {
		return nil, 0, pausedError(state.Readers[at].Name)
	}
	if err == nil {
		table := slices.IndexFunc(db.tables, func(t source.Table) bool { return t.Space == def.Name })
		if table < 0 { // the space has just been added or taken away
			return nil, 0, cluster.ErrUnavailable
		}
		lease = db.tables[table].Lease
		rows, err = db.findRows(ctx, state.Readers[at].Name, table, id, keys)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	f.queries, f.failure, f.failed = f.queries+1, err, time.Now()
	return rows, lease, err
}

// paused reports whether a reader is paused. That never begins again, so a finder remembers its end.
func (f *rowFinder) paused(state *cluster.State, r *cluster.Reader) bool {
	if !f.resumed.Load() && pauseOf(state, r).paused {
		return true
	}
	f.resumed.Store(true)
	return false
}

// findRows is Lookup, except that the rows of keys with parked changes are source.ErrParked, because they are out of date.
// It asks for those first, so a change that is written in between is not missed.
func (db *database) findRows(ctx context.Context, sink string, table int, id space.ID, keys [][]byte) (rows []source.Row, err error) {
	var parked [][]byte
	if finder, ok := db.Source.(source.ParkedFinder); ok && db.tables[table].Owner == source.OwnerGrid {
		if parked, err = finder.Parked(ctx, sink, id, keys); err != nil {
			return nil, err
		}
	}
	rows, err = db.Lookup(ctx, table, keys)
	for _, key := range parked {
		rows = slices.DeleteFunc(rows, func(r source.Row) bool { return bytes.Equal(r.Key, key) })
		rows = append(rows, source.Row{Key: key, Err: source.ErrParked})
	}
	return rows, err
}

// finder returns a reader's rowFinder, and its database unless that cannot be opened.
func (m *Manager) finder(r *cluster.Reader) (f *rowFinder, db *database, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f = m.finders[r.Number]; f == nil {
		f = &rowFinder{config: r.Config}
		m.finders[r.Number] = f
	}
	if f.database == nil {
		f.database, err = m.open(r.Name, r.Kind, f.config)
	}
	return f, f.database, err
}

// Operate answers a Request.
func (m *Manager) Operate(ctx context.Context, request []byte) ([]byte, error) {
	var q Request
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, invalid(err)
	}
	if m.router.State().Version < q.Version {
		if err := m.router.Agree(ctx); err != nil {
			return nil, err
		}
	}
	switch q.Do {
	case DoIDs:
		return marshal(m.nextIDs(ctx, request))
	case DoZeroField:
		return nil, m.zeros.note(m.router.State(), request)
	case DoDiscardIDs:
		if def, ok := m.router.State().Space(q.Table); ok {
			m.ids.discard(def.ID)
		}
		return nil, nil
	case DoStatus:
		return json.Marshal(overview.ReaderReports(m.freshStatuses(ctx, q.Reader)))
	case DoAwait:
		return marshal(struct{}{}, m.awaitPartitions(access.With(ctx, nil), q.Reader))
	case DoWatermarks:
		return marshal(m.watermarks(ctx, &q))
	case source.DoTrace:
		return marshal(m.trace(ctx, request))
	case DoCheck:
		return marshal(m.check(ctx, &q))
	case DoVerify:
		return marshal(m.verify(ctx, q.Reader))
	case source.DoResume, source.DoReload:
		if q.Table != "" {
			return m.refresh(ctx, q.Reader, request)
		}
		return nil, m.resume(ctx, &q)
	case source.DoPrune:
		return marshal(m.pruneOrAnnounce(access.With(ctx, nil), &q))
	}
	return nil, invalid(fmt.Errorf("readers cannot %q", q.Do))
}

func marshal[T any](answer T, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return json.Marshal(answer)
}

// invalid returns a refusal that keeps its text over a connection.
func invalid(err error) error {
	if _, ok := errors.AsType[*space.Error](err); ok {
		return err
	}
	return &space.Error{Code: space.CodeInvalid, Detail: err.Error(), Hint: "nothing was created or changed; correct this and try again"}
}

// runOf returns the run of a reader if this member hosts it.
func (m *Manager) runOf(name string) *run {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.runs {
		if r.reader.Name == name {
			return r
		}
	}
	return nil
}

// freshStatuses is statuses for a wait. If this member hosts the named reader, its Head covers all commits before the call.
func (m *Manager) freshStatuses(ctx context.Context, name string) []overview.Reader {
	r := m.runOf(name)
	if r == nil {
		return m.listConstraints(m.statuses())
	}
	r.owned.askRound()
	visible, err := r.visibleHead(ctx)
	r.probe(ctx)
	all := m.statuses()
	for i := range all {
		switch s := &all[i]; {
		case s.Name != name, s.Head == 0:
		case err != nil:
			s.Head = 0 // unknown
		default:
			s.Head = max(s.Head, uint64(visible))
		}
	}
	return all
}

// statuses returns what this member knows of each reader: its look-ups, and the rest if it is the host.
func (m *Manager) statuses() (all []overview.Reader) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, reader := range m.router.State().Readers {
		s := unhostedStatus(&reader)
		if r := m.runs[reader.Number]; r != nil {
			s = r.progress.read()
			r.owned.describe(&s)
			if r.reader.Config != reader.Config || r.pause != pauseOf(m.router.State(), &reader) {
				s.State = overview.ReaderStarting // the run is about to be replaced
			}
			s.Behind = s.LagMillis > m.MaxLag.Milliseconds()
		}
		if f := m.finders[reader.Number]; f != nil {
			if s.Lookups = f.queries; f.failure != nil && time.Since(f.failed) < lookupTroubleTime {
				s.LookupTrouble = f.failure.Error()
			}
		}
		m.countWaits(&reader, &s)
		all = append(all, s)
	}
	return all
}

// scan calls fn for pages of the entries of a space that match a template, until fn fails.
func scan(ctx context.Context, router *cluster.Router, id space.ID, template []byte, fn func([]space.Entry) error) error {
	for _, partitions := range router.Groups() {
		q := cluster.Match{Space: id, Partitions: partitions, Template: template, Limit: pageEntries, AllowScan: true, Whole: true}
		for len(q.Partitions) > 0 {
			page, err := router.Match(ctx, cluster.Linearizable, q)
			if err == nil {
				err = page.Code.Err()
			}
			if err == nil && len(page.Entries) > 0 {
				err = fn(page.Entries)
			}
			if err != nil {
				return err
			}
			q.Partitions, q.From = q.Partitions[page.Done:], page.Next
		}
	}
	return nil
}
