package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// constraintsNote explains the setting in a plan.
const constraintsNote = "With constraints, the grid refuses a write that breaks a constraint which it checks."

var _ source.Constrainer = (*database)(nil)

// Constraints implements source.Constrainer.
func (db *database) Constraints(ctx context.Context, known string) (all []source.TableConstraints, version string, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = db.retryRead(ctx, func() (err error) {
		all, version, err = db.changedConstraints(ctx, known)
		return err
	})
	return all, version, err
}

// changedConstraints returns no constraints if their version is the known one.
func (db *database) changedConstraints(ctx context.Context, known string) (all []source.TableConstraints, version string, err error) {
	// The version is read first, so a change in between only causes one more reading.
	if version, err = pgtable.ConstraintsVersion(ctx, db.pool, quotedNames(db.config.Tables)); err != nil {
		return nil, "", fmt.Errorf("read the catalog: %w", err)
	}
	if version == known {
		return nil, version, nil
	}
	tables, err := db.currentTables(ctx)
	if err != nil {
		return nil, "", err
	}
	catalog, err := readConstraints(ctx, db.pool, tables)
	if err != nil {
		return nil, "", err
	}
	all, err = db.constraintsOf(catalog, tables)
	return all, version, err
}

func readConstraints(ctx context.Context, q pgtable.Querier, tables []*table) (*pgtable.Constraints, error) {
	var oids []uint32
	for _, t := range tables {
		oids = append(oids, t.codec.Table.OID)
	}
	catalog, err := pgtable.ReadConstraints(ctx, q, oids)
	if err != nil {
		return nil, err
	}
	return catalog, forgetCutDefaults(ctx, q, catalog, tables)
}

// currentTables returns the description of every table. It reads again those that have been altered.
func (db *database) currentTables(ctx context.Context) ([]*table, error) {
	db.describeAll(ctx)
	stamps, err := readStamps(ctx, db.pool, db.config.Tables...)
	tables := make([]*table, len(stamps))
	for i := 0; i < len(stamps) && err == nil; i++ {
		tables[i] = db.described[i].Load()
		if tables[i] == nil || tables[i].stamp != stamps[i] {
			tables[i], err = db.describeAgain(ctx, i)
		}
	}
	return tables, err
}

// constraintsOf returns the constraints of the tables, with their limits.
func (db *database) constraintsOf(catalog *pgtable.Constraints, tables []*table) ([]source.TableConstraints, error) {
	var p problems
	all := decide(catalog, tables, false)
	for i, t := range tables {
		c := db.config.Tables[i]
		c.Key = t.keyColumns()
		var err error
		all[i].Limits, err = c.limitsOf(t.codec.Table)
		p.add(err)
	}
	return all, p.err()
}

// describeConstraints completes the descriptions of Check.
func (db *database) describeConstraints(ctx context.Context, tables []*table, descriptions []source.Description) error {
	if !slices.ContainsFunc(tables, func(t *table) bool { return !t.followed() }) {
		return nil
	}
	catalog, err := readConstraints(ctx, db.pool, tables)
	if err != nil {
		return err
	}
	all, err := db.constraintsOf(catalog, tables)
	for i, possible := range decide(catalog, tables, true) {
		d := &descriptions[i]
		d.Constraints = all[i]
		for _, c := range possible.List {
			if !tables[i].Constraints && !tables[i].followed() && c.Unchecked == "" && (c.Rule != nil && c.Rule.Kind <= space.Check || c.Kind == space.Check.String()) {
				d.Checkable = append(d.Checkable, c.Name)
			}
		}
	}
	return err
}

// constraintNotes lists for a plan who would check each constraint in new spaces.
func (db *database) constraintNotes(ctx context.Context, tables []*table) ([]string, error) {
	if tables[0].followed() {
		return nil, nil
	}
	catalog, err := readConstraints(ctx, db.pool, tables)
	if err != nil {
		return nil, err
	}
	all, _ := db.constraintsOf(catalog, tables) // Check reports limits that are too large
	defs := make([]space.Definition, len(tables))
	for i, t := range tables {
		defs[i] = t.codec.Definition(t.Space)
	}
	notes := []string{constraintsNote}
	_, lists := source.Fit(space.NewestLevel, defs, all)
	for i, list := range lists {
		notes = append(notes, fmt.Sprintf("Who checks the constraints of %s:", tables[i]))
		for _, c := range list {
			why := cmp.Or(c.Unchecked, c.Partial)
			notes = append(notes, fmt.Sprintf("  %-8s  %-11s  %s%s", cmp.Or(because(why != "", "database"), "grid"), c.Kind, c.Name, because(why != "", ": "+why)))
		}
	}
	return notes, nil
}
