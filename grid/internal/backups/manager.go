package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const (
	// connectorPrefix and a backup's name form the name of its connector.
	connectorPrefix = "backup/"
	// askTime limits a question to a backup's host.
	askTime = 3 * time.Second
)

// Config is what a Manager works with.
type Config struct {
	Node      *cluster.Node
	Snapshots *snapshot.Client
	// Open is schedule.Hooks.Open. If it is nil, the member hosts no backup.
	Open func(url string) (*repo.Repository, error)
	// OpenRestored is schedule.Hooks.OpenRestored.
	OpenRestored func() (*repo.Repository, error)
	// Account returns the grid's current metadata, as a store keeps it.
	Account func(context.Context) ([]byte, error)
	// Applied returns the last change of each partition that this member has, or nil if that is unknown.
	Applied func() map[space.PartitionID]space.Seq
	// FlushSink blocks until a sink has all changes of the grid.
	FlushSink func(ctx context.Context, name string) error
	Wall      func() time.Time
	Logger    *slog.Logger
}

// Manager is a member's part in all backups. Its methods may be called concurrently.
type Manager struct {
	Config
	router *cluster.Router
	runs   sync.Map // a *run for the name of each backup that this member hosts
	gate   *seal.Gate

	stop    context.CancelFunc
	keeping sync.WaitGroup // the gateKeeper
}

// Start returns a Manager, and offers the member as a host of backups. Close it after use.
func Start(c Config) *Manager {
	m := &Manager{Config: c, router: c.Node.Router(), gate: &c.Node.Monitor().Seal}
	if c.Open != nil {
		c.Node.Connectors().Register(m.connectors)
	}
	c.Node.Monitor().Extend(func(s *overview.Sample) { s.Backups, s.Site = m.problems(), m.sampleSite() })
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.keeping.Go(func() { (&gateKeeper{Manager: m}).run(ctx) })
	return m
}

// Close stops the Manager's own goroutine, and waits for it. The node stops the backups that the member hosts.
func (m *Manager) Close() {
	m.stop()
	m.keeping.Wait()
}

// definitions reads the text that the control state has.
func definitions(text string) []schedule.Definition { return schedule.ParseSettings(text).Backups }

func named(all []schedule.Definition, name string) int {
	return slices.IndexFunc(all, func(d schedule.Definition) bool { return d.Name == name })
}

func (m *Manager) connectors() (list []connector.Connector) {
	for _, def := range definitions(m.router.State().Backups()) {
		if !def.Paused {
			settings := def
			settings.Seal = seal.Record{} // a switch needs no restart
			list = append(list, connector.Connector{
				Name: connectorPrefix + def.Name, Revision: fmt.Sprint(settings),
				Run: func(ctx context.Context, term uint64) error { return m.host(ctx, def, term) },
			})
		}
	}
	return list
}

// host runs a backup until ctx ends, and answers the requests for its status.
func (m *Manager) host(ctx context.Context, def schedule.Definition, term uint64) error {
	r := newRun(m, def, term)
	defer close(r.ended)
	m.runs.Store(def.Name, r)
	defer m.runs.Delete(def.Name)
	defer m.Node.Connectors().Handle(connectorPrefix+def.Name, func(ctx context.Context, request []byte) ([]byte, error) {
		var q schedule.Request
		if err := json.Unmarshal(request, &q); err != nil {
			return nil, err
		}
		if q.Do == schedule.DoLease {
			return json.Marshal(r.lease())
		}
		marked := q.Do == schedule.DoMark && r.awaitMark(ctx)
		s := r.answer(&q)
		s.Marked = marked
		return json.Marshal(s)
	})()
	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if def.Site != "" {
		reading.Go(func() { r.readReports(ctx) })
	}
	return r.loop(ctx)
}

// status asks the host of a backup. q may also ask it for a snapshot.
func (m *Manager) status(ctx context.Context, def schedule.Definition, q *schedule.Request) schedule.Status {
	s := schedule.Status{Definition: def, State: schedule.Paused, Spans: repo.Catalog{}}
	if def.Paused {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	b, err := json.Marshal(q)
	if err == nil {
		b, err = m.Node.Connectors().Call(ctx, connectorPrefix+def.Name, b)
	}
	if err == nil {
		err = json.Unmarshal(b, &s)
		s.Seal = def.Seal // the host's is that of its start
	}
	if err != nil {
		if s.State, s.Trouble = schedule.Starting, "its host does not answer"; errors.Is(err, connector.ErrNoHost) {
			s.Trouble = "no member runs it yet"
		}
	}
	return s
}

// problems returns what this member knows to be wrong with the backups.
func (m *Manager) problems() (all []overview.BackupProblem) {
	for _, def := range definitions(m.router.State().Backups()) {
		p := overview.BackupProblem{Name: def.Name, Command: "backup status"}
		_, hosted := m.Node.Connectors().Lookup(connectorPrefix + def.Name)
		switch r, here := m.runs.Load(def.Name); {
		case def.Seal.Phase == seal.Replaced: // the site has an alarm of its own
		case def.Paused:
			p.Problem, p.Do, p.Command = "is paused, so new writes are not backed up", "Unless this grid is a drill, resume it:", "backup resume "+def.Name
		case here:
			r.(*run).describe(&p)
		case !hosted:
			p.Problem, p.Do = "is run by no member", "Start a majority of the members, with spacegrid serve or member.Main. Then check:"
		}
		if p.Problem != "" {
			all = append(all, p)
		}
	}
	return all
}
