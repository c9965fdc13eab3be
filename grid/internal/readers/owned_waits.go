package readers

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/judge"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/waitrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// This file has a reader's part in the transactions that wait for the database: see package judge.

const (
	// roomForMigrations is what the rules leave free in a definition.
	roomForMigrations = 512
	// fenceLease ends the fence entry of a reader that is gone. Otherwise it costs one transaction a conflict.
	fenceLease = 24 * time.Hour
)

// unchecked reports whether the database may refuse a write for a constraint after the grid has accepted it.
func unchecked(c *source.Constraint) bool { return c.Unchecked != "" || c.Partial != "" }

// setWaits gives a definition the rules for the constraints that its table waits for.
func setWaits(def *space.Definition, table *source.Table, constraints *source.TableConstraints, list []source.Constraint, leftOut leftOutRows) {
	guardKey(def, table, list)
	leftOut.markUniques(def, table, list) // afterwards, so that leases stay forbidden for the time when the rows are corrected
	var rules []waitrule.Rule
	fallback := waitrule.Rule{Name: waitrule.AnyName, Swaps: true} // for a definition that has no room for all rules
	for i := range list {
		switch c := &list[i]; {
		case !table.Wait, slices.Contains(table.Accept, c.Name):
		case unchecked(c):
			rules = append(rules, waitrule.Rule{Name: c.Name, Fields: c.Fields, On: writesOf(c.On), NullPasses: c.NullPasses, Swaps: c.RowByRow})
			fallback.On = waitrule.AllWrites
		case c.RowByRow:
			rules = append(rules, waitrule.Rule{Name: c.Name, Swaps: true})
		}
	}
	waits := waitrule.NewSet(rules)
	if !waits.IsZero() && !hasRoom(def, waits, constraints.DefaultsBytes) {
		waits = waitrule.NewSet([]waitrule.Rule{fallback})
	}
	private.Space.SetWaits(&def.Source, waits)
}

func writesOf(on source.Writes) (kinds waitrule.Writes) {
	on = cmp.Or(on, source.Inserts|source.Updates)
	for from, to := range map[source.Writes]waitrule.Writes{source.Inserts: waitrule.Inserts, source.Updates: waitrule.Updates, source.Deletes: waitrule.Deletes} {
		if on&from != 0 {
			kinds |= to
		}
	}
	return kinds
}

// hasRoom reports whether a definition can take rules beside its defaults and the state of a migration.
func hasRoom(def *space.Definition, waits waitrule.Set, defaultsBytes int) bool {
	next := def.Clone()
	used := max(len(private.Space.ColumnRules(&def.Source).Encoded()), defaultsBytes)
	filler := columnrule.Column{Field: strings.Repeat("_", used+roomForMigrations), Rules: columnrule.Computed}
	private.Space.SetColumnRules(&next.Source, columnrule.NewTable(0, []columnrule.Column{filler}))
	private.Space.SetWaits(&next.Source, waits)
	return next.Validate() == nil
}

// checkWaitLevel refuses the settings about waiting while a member of an earlier release may become the host.
func checkWaitLevel(tables []source.Table, level space.Level) error {
	if level < space.LevelIndexChecks && slices.ContainsFunc(tables, func(t source.Table) bool { return t.Wait || len(t.Accept) > 0 }) {
		return fmt.Errorf("wait and accept need level %d, and the grid is at %d (spacegrid upgrade finish)", space.LevelIndexChecks, level)
	}
	return nil
}

// unguarded names the constraints that a table neither checks, waits for nor has accepted.
func unguarded(all []overview.ReaderConstraint) (names []string) {
	for _, c := range all {
		if !c.Checked && !c.Waits && !c.Accepted {
			names = append(names, c.Name)
		}
	}
	return names
}

// countWaits adds to a status the transactions that have asked this member for a verdict.
func (m *Manager) countWaits(reader *cluster.Reader, s *overview.Reader) {
	if m.Waits == nil {
		return
	}
	for cause, count := range m.Waits(reader) {
		if def, ok := m.router.State().SpaceByID(cause.Space); ok {
			s.Waits = append(s.Waits, overview.ReaderWait{Space: def.Name, Constraint: cause.Constraint, Count: count})
		}
	}
	s.Waits = overview.SumWaits(s.Waits)
}

// WriteVerdictFence gives the fence entry of a sink's reader a new version.
func WriteVerdictFence(ctx context.Context, router *cluster.Router, sink space.SinkID) (judge.Fence, error) {
	state := router.State()
	states, ok := state.Space(source.StateSpace)
	at := slices.IndexFunc(state.Readers, func(r cluster.Reader) bool { return r.Sink == sink })
	if !ok || at < 0 {
		return judge.Fence{}, cluster.ErrNoSink
	}
	f := judge.Fence{Space: states.ID, Key: fmt.Appendf(nil, "%s%d%s", newPositions(len(state.Table))[0].tag, state.Readers[at].Number, access.VerdictFenceSuffix)}
	call := &cluster.Call{Partition: f.Partition, Ops: []space.Op{
		{Code: space.OpPutRow, Space: f.Space, Kind: space.KindBytes, Key: f.Key, Value: []byte(rand.Text()), Lease: fenceLease},
	}}
	router.Do(ctx, []*cluster.Call{call})
	if err := errorOf(call); err != nil {
		return judge.Fence{}, fmt.Errorf("write the fence of verdicts: %w", err)
	}
	f.Version = call.Reply.Results[0].Version
	return f, nil
}
