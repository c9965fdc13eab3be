package readers

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// A row that is left out still has its unique values and its parents in the database. While a table has such rows, the grid goes
// on refusing what conflicts with an entry, but the database decides the rest, as for a table of new rows.

// leftOutReason is the clause that says so in listings.
const leftOutReason = "table %s has rows that cannot be entries"

// leftOutKeys says what keys the rows have that a table lacks. Each value includes the lower ones, and zero stands for no rows.
type leftOutKeys uint8

const (
	invalidKeys  leftOutKeys = iota + 1 // no entry can have them
	untaggedKeys                        // they begin with "{}", which no entry of a routed table does
	ordinaryKeys
)

// leftOutRows has the spaces with dead letters.
type leftOutRows map[space.ID]leftOutKeys

func (s leftOutRows) add(l deadLetter) {
	keys := ordinaryKeys
	switch {
	case l.key == nil && !l.clipped:
		keys = invalidKeys
	case bytes.HasPrefix(l.key, []byte("{}")):
		keys = untaggedKeys
	}
	s[l.space] = max(s[l.space], keys)
}

// markChildren returns the constraints with the foreign keys of such tables marked, so that Fit lists them with their parents.
func (s leftOutRows) markChildren(tables []source.Table, defs []space.Definition, all []source.TableConstraints) []source.TableConstraints {
	all = slices.Clone(all)
	for i := range all {
		if s[defs[i].ID] == 0 {
			continue
		}
		all[i].List = slices.Clone(all[i].List)
		for j := range all[i].List {
			if c := &all[i].List[j]; c.Refers != nil {
				c.Refers = new(*c.Refers)
				c.Refers.Lacks = cmp.Or(c.Refers.Lacks, fmt.Sprintf(leftOutReason, tables[i].Name))
			}
		}
	}
	return all
}

// markUniques marks the unique constraints of a table whose values those rows may have.
func (s leftOutRows) markUniques(def *space.Definition, table *source.Table, list []source.Constraint) {
	keys := s[def.ID]
	sharesKeys := keys == ordinaryKeys || keys == untaggedKeys && def.Routing == ""
	for i := 0; keys != 0 && table.Constraints && i < len(list); i++ {
		if c := &list[i]; isUnique(c) && (sharesKeys || !isKey(c)) {
			c.Partial = cmp.Or(c.Partial, fmt.Sprintf(leftOutReason, table.Name))
		}
	}
}

// readLeftOut finds the spaces with dead letters without a writer.
func (m *Manager) readLeftOut(ctx context.Context, reader uint64) (leftOutRows, error) {
	rows := leftOutRows{}
	states, ok := m.router.State().Space(source.StateSpace)
	if !ok || reader == 0 {
		return rows, nil
	}
	template, err := msgp.AppendValue(nil, map[string]any{"reader": reader, "kind": kindDead})
	if err != nil {
		return nil, err
	}
	err = scan(ctx, m.router, states.ID, template, func(entries []space.Entry) error {
		for i := range entries {
			rows.add(decodeLetter(&entries[i]))
		}
		return nil
	})
	return rows, err
}

// setLeftOut records the dead letters of the writer, and has the constraints follow.
func (o *ownedTables) setLeftOut(letters int, rows leftOutRows) {
	o.progress.update(func(s *overview.Reader) { s.DeadLetters, o.progress.leftOut = letters, rows })
	wake.Signal(o.wake)
}

// currentLeftOut returns what the writer has reported, or before that what the partitions have.
func (o *ownedTables) currentLeftOut(ctx context.Context) (rows leftOutRows, _ error) {
	if o.progress.update(func(*overview.Reader) { rows = o.progress.leftOut }); rows != nil {
		return rows, nil
	}
	return o.readLeftOut(ctx, o.reader.Number)
}

// awaitLeftOut blocks until the constraints account for the reported rows, or loadPatience has passed.
func (o *ownedTables) awaitLeftOut(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, loadPatience)
	defer cancel()
	for {
		stepped, followed := o.rounds.Changed(), false
		if o.progress.update(func(*overview.Reader) { followed = maps.Equal(o.progress.leftOut, o.progress.guarded) }); followed {
			return
		}
		select {
		case <-stepped:
		case <-ctx.Done():
			return
		}
	}
}
