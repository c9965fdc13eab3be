package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	reader "github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A reader's sink names the rows that the actions of foreign keys reach, so that their entries follow. Before a run of
// statements with a delete, it follows the foreign keys from the rows that are deleted or get another parent. Afterwards it
// looks which of those it has found are gone or have lost a reference. That takes a few round trips for the whole run.

const (
	// maxReached bounds the rows that one run follows, and maxPaths the paths from one table. A cascade beyond them is only counted.
	maxReached = 1 << 20
	maxPaths   = 256
)

// cascadePath leads from one mapped table to another, through cascades in tables that are not mapped.
type cascadePath struct {
	keys []*pgtable.ForeignKeyFacts
	to   *layout
}

func (p *cascadePath) last() *pgtable.ForeignKeyFacts { return p.keys[len(p.keys)-1] }

// deletes reports whether the rows at its end are deleted. Otherwise they lose a reference.
func (p *cascadePath) deletes() bool { return p.last().OnDelete == pgtable.Cascade }

// readCascadePaths completes the traits of a reader's tables.
func (c *catalog) readCascadePaths(ctx context.Context, tx pgx.Tx) error {
	mapped := map[uint32]*layout{}
	for _, l := range c.layouts() {
		if l.existing != nil && l.existing.ofReader {
			mapped[l.oid] = l
		}
	}
	if !slices.ContainsFunc(c.layouts(), func(l *layout) bool { return mapped[l.oid] != nil && l.traits.acted() }) {
		return nil
	}
	keys, err := pgtable.ForeignKeysActingOnDelete(ctx, tx)
	keys = slices.DeleteFunc(keys, func(k pgtable.ForeignKeyFacts) bool { return !k.CanSelect || !k.CanUseSchema })
	for _, l := range mapped {
		l.traits.paths = cascadePaths(l.oid, keys, mapped)
	}
	return err
}

// cascadePaths is a breadth-first search, in which no path uses a foreign key twice.
func cascadePaths(from uint32, keys []pgtable.ForeignKeyFacts, mapped map[uint32]*layout) (paths []cascadePath) {
	for queue, steps := [][]*pgtable.ForeignKeyFacts{nil}, 0; len(queue) > 0 && steps < maxPaths; queue, steps = queue[1:], steps+1 {
		before, table := queue[0], from
		if len(before) > 0 {
			table = before[len(before)-1].Table
		}
		for i := range keys {
			switch k := &keys[i]; {
			case k.Parent != table || slices.Contains(before, k):
			case mapped[k.Table] != nil:
				paths = append(paths, cascadePath{append(slices.Clip(before), k), mapped[k.Table]})
			case k.OnDelete == pgtable.Cascade:
				queue = append(queue, append(slices.Clip(before), k))
			}
		}
	}
	return paths
}

// query selects the keys at the end of the path, for some rows at its beginning.
func (p *cascadePath) query(from *layout, keys [][]byte) query {
	params, table, match := from.keyTable(keys)
	rows := fmt.Sprintf("%s JOIN %s t ON %s", table, from.table.quoted(), match)
	for _, k := range p.keys {
		rows = fmt.Sprintf("%s t WHERE (%s) IN (SELECT %s FROM %s)", k.TableSQL, columnsOfT(k.Columns), columnsOfT(k.ParentColumns), rows)
	}
	return query{"SELECT " + p.to.keySelection() + " FROM " + rows, params, allBinary}
}

func columnsOfT(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = "t." + quote(name)
	}
	return strings.Join(quoted, ", ")
}

// reachableRows returns the rows that the deletes of txns may change, other than those whose entries they delete too. It must
// be called before they are written.
func (o *orderedSession) reachableRows(txns [][]step) ([]*step, error) {
	seeds, rows, deleted := o.cascadeSeeds(txns)
	followed := map[rowID]bool{}
	for len(seeds) > 0 && len(rows) < maxReached {
		var queries []query
		var paths []*cascadePath
		for l, keys := range seeds {
			for i := range l.traits.paths {
				queries, paths = append(queries, l.traits.paths[i].query(l, keys)), append(paths, &l.traits.paths[i])
			}
		}
		seeds = map[*layout][][]byte{}
		err := o.selectAll(queries, true, func(i int, values [][]byte) {
			to := paths[i].to
			if key := to.keyOf(values); key != nil && len(rows) < maxReached {
				s := keyStep(to, key)
				if rows = append(rows, s); paths[i].deletes() && len(to.traits.paths) > 0 && !followed[s.row()] {
					seeds[to], followed[s.row()] = append(seeds[to], key), true
				}
			}
		})
		if pg, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(pg.Code, "42") { // such as an operator outside the search path
			o.w.log.Warn("postgres: the rows that a cascade reaches cannot be found, so their entries stay as they are", "sink", o.w.cfg.Name, "err", err)
		} else if err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(rows, func(s *step) bool { return deleted[s.row()] }), nil
}

// cascadeSeeds returns the keys from which cascades may start, the rows that get a reference before a delete that can reach
// their table, and those whose last step is a delete.
func (o *orderedSession) cascadeSeeds(txns [][]step) (seeds map[*layout][][]byte, referring []*step, deleted map[rowID]bool) {
	seeds, deleted = map[*layout][][]byte{}, map[rowID]bool{}
	reachable := map[*layout]bool{}
	for _, steps := range slices.Backward(txns) {
		for i := range slices.Backward(steps) {
			s := &steps[i]
			if s.kind == stepRefused || s.kind == stepCreated {
				continue
			}
			if _, later := deleted[s.row()]; !later {
				deleted[s.row()] = s.deletes()
			}
			switch l := s.layout; {
			case s.deletes() && len(l.traits.paths) > 0 && o.readerRuns(s):
				l.markReachable(reachable)
			case !s.deletes() && reachable[l] && (s.kind != stepUpdate || slices.ContainsFunc(l.traits.constrained, s.changes)):
				if referring = append(referring, s); s.kind == stepCreate || len(l.traits.paths) == 0 {
					continue
				}
			default:
				continue
			}
			seeds[s.layout] = append(seeds[s.layout], s.change.Key)
		}
	}
	return seeds, referring, deleted
}

// markReachable adds the tables to which the delete of a row can cascade.
func (l *layout) markReachable(reachable map[*layout]bool) {
	for _, p := range l.traits.paths {
		if !reachable[p.to] {
			reachable[p.to] = true
			p.to.markReachable(reachable)
		}
	}
}

// nameReached records those of rows that are gone, or may have lost a reference.
func (o *orderedSession) nameReached(rows []*step) error {
	found, err := o.probeWhere(rows, false, (*layout).keepsReferences)
	if err != nil {
		return err
	}
	var named, gone []*step
	seen := map[rowID]bool{}
	for _, s := range rows {
		is := found[s.row()]
		if seen[s.row()] || is.exists && (!is.outside || !s.mayRefer()) {
			continue
		}
		if named, seen[s.row()] = append(named, s), true; !is.exists {
			o.cascaded[s.layout]-- // its entry follows, so there is nothing to warn of
			gone = append(gone, s)
		}
	}
	if err := o.recordCascaded(gone); err != nil {
		return err
	}
	return o.nameKeys(reader.NamedCascade, named)
}

// keepsReferences returns a condition that holds only for rows in which no delete has set a mapped column.
func (l *layout) keepsReferences() string {
	terms := []string{fmt.Sprint(!l.traits.resets)}
	for _, name := range l.traits.nulled {
		if l.existing.fields[l.existing.fieldOfColumn(name)] {
			terms = append(terms, quote(name)+" IS NOT NULL")
		}
	}
	return strings.Join(terms, " AND ")
}

// mayRefer reports whether the row of a step may have a reference that a delete sets.
func (s *step) mayRefer() bool {
	return s.change.Value == nil || slices.ContainsFunc(s.layout.traits.nulled, func(name string) bool {
		value, given := msgp.Field(s.change.Value, s.layout.existing.fieldOfColumn(name))
		return !given || msgp.KindOf(value) != msgp.Nil
	})
}
