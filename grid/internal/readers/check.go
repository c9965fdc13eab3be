package readers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// entryOverhead and indexOverhead estimate the bytes of memory that an entry takes beyond its key
	// and value, and in each index.
	entryOverhead = 64
	indexOverhead = 32
	// A reader is refused if its tables would fill more than fitPercent of a member's memory, and a load
	// pauses at pausePercent, in case the estimate was too low.
	fitPercent   = 75
	pausePercent = 90
	// sampleTimeout limits the request for one member's memory.
	sampleTimeout = 2 * time.Second
)

// Checked is a reader that is ready to be added or altered.
type Checked struct {
	Config     string   `json:"config"` // resolved by the source
	Spaces     [][]byte `json:"spaces"` // encoded definitions
	SinkKind   string   `json:"sink_kind,omitempty"`
	SinkConfig string   `json:"sink_config,omitempty"`
	// Before holds the stored settings that an alteration was checked against.
	Before string `json:"before,omitempty"`
	// Notes name what the database does to rows by itself, and what an existing space lacks.
	Notes []string `json:"notes,omitempty"`
}

// check finds everything that would keep a reader from working with the given settings. It creates nothing.
func (m *Manager) check(ctx context.Context, q *Request) (*Checked, error) {
	if err := m.router.Agree(ctx); err != nil {
		return nil, err
	}
	var old cluster.Reader // zero for a new one
	for _, r := range m.router.State().Readers {
		if r.Name == q.Reader {
			old = r
		}
	}
	db, err := m.openWith(q.Kind, source.Settings{Name: q.Reader, Config: q.Config, Previous: storedConfig(&old)})
	if err != nil {
		return nil, invalid(err)
	}
	defer m.close(db)
	if level := m.router.State().Level; level < space.LevelSharedTables && slices.ContainsFunc(db.tables, func(t source.Table) bool { return t.Follow }) {
		return nil, invalid(fmt.Errorf("follow and owner: shared need level %d, and the grid is at %d (spacegrid upgrade finish)", space.LevelSharedTables, level))
	}
	if level := m.router.State().Level; level < space.LevelConstraints && hasConstraints(db.tables) {
		return nil, invalid(fmt.Errorf("constraints needs level %d, and the grid is at %d (spacegrid upgrade finish, or set only enforce)", space.LevelConstraints, level))
	}
	if level := m.router.State().Level; level < private.Space.LevelCounters() && slices.ContainsFunc(db.tables, func(t source.Table) bool { return !t.Counters.IsZero() }) {
		return nil, invalid(fmt.Errorf("counters need level %d, and the grid is at %d (spacegrid upgrade finish)", private.Space.LevelCounters(), level))
	}
	if err := cmp.Or(m.checkPartLevel(db.tables, &old), checkRoutingLevel(db.tables, m.router.State().Level)); err != nil {
		return nil, invalid(err)
	}
	config, described, err := db.Check(ctx)
	if err == nil {
		err = errors.Join(m.checkSpaces(ctx, db.tables, old.Number), m.checkFit(ctx, db.tables, described), m.checkOwned(ctx, db, q.Reader))
	}
	if err != nil {
		return nil, invalid(errors.New(err.Error())) // all problems, not only the first that has a code
	}
	c := &Checked{Config: config, Before: old.Config}
	level := m.router.State().Level
	var defs []space.Definition
	for i, t := range db.tables {
		d := &described[i]
		def := space.Definition{
			Name: t.Space, Shape: space.ShapeFields, Key: d.Key, Routing: t.Routing, Indexes: d.Indexes, Lease: t.Lease,
			Fields: declared.AtLevel(declared.FitDerived(d.Fields, level), level),
			Source: space.Source{ReadOnly: t.Owner == source.OwnerDatabase, OnMiss: t.OnMiss, Limits: d.Limits},
		}
		private.Space.SetCounters(&def.Source, t.Counters)
		declared.FitDefinition(&def, level)
		markNewRows(&def, &t)
		if err := cmp.Or(markLocalReads(&def, &t, level), checkLimits(t.Name, d.Limits, level), private.Space.ValidateAt(&def, level)); err != nil {
			return nil, err
		}
		if warning := declared.Undeclared(t.Name, d.Fields, level); warning != "" {
			c.Notes = append(c.Notes, warning)
		}
		defs, c.Notes = append(defs, def), append(c.Notes, d.Notes...)
		if have, exists := m.router.State().Space(t.Space); exists && !filled(m.router.State(), have) {
			c.Notes = append(c.Notes, keptDefinition(have, &def, d.UUIDs, m.router.State().Level)...)
		}
	}
	var leftOut leftOutRows
	if hasConstraints(db.tables) {
		if leftOut, err = m.readLeftOut(ctx, old.Number); err != nil {
			return nil, err
		}
	}
	notes, err := m.checkConstraints(db.tables, described, defs, &old, leftOut)
	if err != nil {
		return nil, invalid(err)
	}
	c.Notes = append(c.Notes, notes...)
	for i := range defs {
		c.Spaces = append(c.Spaces, space.AppendDefinition(nil, &defs[i]))
	}
	if slices.ContainsFunc(db.tables, func(t source.Table) bool { return t.Owner == source.OwnerGrid }) {
		if c.SinkKind, c.SinkConfig, err = m.Kinds[q.Kind].WriteBack(config); err != nil {
			return nil, invalid(err)
		}
		m.keepSinkSettings(c, &old)
	}
	return c, nil
}

// checkRoutingLevel refuses a routed table while members of an earlier release may have to serve it.
func checkRoutingLevel(tables []source.Table, level space.Level) error {
	at := slices.IndexFunc(tables, func(t source.Table) bool { return t.Routing != "" })
	if needed := private.Space.LevelRoutedTables(); at >= 0 && level < needed {
		return fmt.Errorf("the routing of table %s needs level %d, and the grid is at %d (spacegrid upgrade finish)", tables[at].Name, needed, level)
	}
	return nil
}

// checkLimits refuses the limits of a table's columns if they take more room than a definition has for them at a level.
func checkLimits(table string, limits space.Limits, level space.Level) error {
	if _, err := private.Space.NewLimitsAt(limits.List(), level); err != nil {
		return fmt.Errorf("table %s has too many columns for enforce below level %d; map fewer, or leave it out (spacegrid upgrade finish raises the limit): %w",
			table, private.Space.LevelWide(), err)
	}
	return nil
}

// keepSinkSettings keeps what an operator has set on a reader's sink, if an alteration does not concern the sink.
func (m *Manager) keepSinkSettings(c *Checked, old *cluster.Reader) {
	for _, s := range m.router.State().Sinks {
		if old.Sink == 0 || s.ID != old.Sink {
			continue
		}
		if _, before, err := m.Kinds[old.Kind].WriteBack(old.Config); err == nil && before == c.SinkConfig {
			c.SinkConfig = s.Config
		}
	}
}

// checkSpaces refuses spaces that have entries, which a load would remove. reader is the number of
// the one that is altered, or 0.
func (m *Manager) checkSpaces(ctx context.Context, tables []source.Table, reader uint64) (problems error) {
	for _, t := range tables {
		switch def, exists := m.router.State().Space(t.Space); {
		case !exists, reader != 0 && def.Source.Number == reader:
		case def.Source != space.Source{}:
			problems = errors.Join(problems, fmt.Errorf("space %q belongs to reader %q", t.Space, def.Source.Reader))
		default:
			problems = errors.Join(problems, m.checkEmpty(ctx, def.ID, &t))
		}
	}
	return problems
}

// checkEmpty refuses a space without a reader if it has entries. Just after the removal of a reader, some partitions
// still answer "loading", so it waits for those.
func (m *Manager) checkEmpty(ctx context.Context, id space.ID, t *source.Table) error {
	for deadline := time.Now().Add(probeTimeout); ; {
		err := scan(ctx, m.router, id, nil, func([]space.Entry) error {
			return fmt.Errorf("space %q has entries, which the load of table %s would remove: clear or drop the space, or name another one", t.Space, t.Name)
		})
		if !errors.Is(err, space.CodeLoading.Err()) || time.Now().After(deadline) || !backoff.Pause(ctx, minRetry) {
			return err
		}
	}
}

// checkFit refuses tables that would not fit into the members' memory.
func (m *Manager) checkFit(ctx context.Context, tables []source.Table, described []source.Description) error {
	var total, largest int64
	var name string
	for i, t := range tables {
		d := &described[i]
		size := d.Bytes + d.Rows*int64(entryOverhead+indexOverhead*len(d.Indexes))
		if def, exists := m.router.State().Space(t.Space); !t.Scanned() || exists && filled(m.router.State(), def) { // the latter is in memory already
			continue
		}
		if total += size; size > largest {
			largest, name = size, t.Name
		}
	}
	state := m.router.State()
	members := int64(0)
	for i := range state.Members {
		if state.Members[i].State == cluster.Active {
			members++
		}
	}
	need := total / max(members, 1) * min(int64(state.Copies), members)
	if member, room, ok := m.leastRoom(ctx, fitPercent); ok && need > max(room, 0) {
		return fmt.Errorf("the tables need about %s of memory on each member, and member %s has room for %s; the largest is %s: give it load: on-miss or a where, or add memory",
			humanize.IBytes(uint64(need)), member, humanize.IBytes(uint64(max(room, 0))), name)
	}
	return nil
}

// leastRoom returns the member that has the fewest bytes left below a percentage of its memory limit.
// It leaves out members that do not answer or know no limit.
func (m *Manager) leastRoom(ctx context.Context, percent uint64) (member cluster.MemberID, room int64, ok bool) {
	members := m.router.State().Members
	for i := range members {
		if members[i].State != cluster.Active {
			continue
		}
		memory := m.memoryOf(ctx, members[i].ID)
		if left := int64(memory.Limit/100*percent) - int64(memory.Live); memory.Limit > 0 && (!ok || left < room) {
			member, room, ok = members[i].ID, left, true
		}
	}
	return member, room, ok
}

// memoryOf returns a member's memory, which is zero if the member does not answer.
func (m *Manager) memoryOf(ctx context.Context, member cluster.MemberID) overview.Memory {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	svc, err := m.router.Member(ctx, member)
	if err != nil {
		return overview.Memory{}
	}
	var s overview.Sample
	if b, err := svc.Inspect(ctx, "sample"); err != nil || json.Unmarshal(b, &s) != nil || s.Process == nil {
		return overview.Memory{}
	}
	return s.Process.Memory
}
