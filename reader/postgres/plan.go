package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// plannedPublication is the name that a plan suggests if the role cannot create a publication.
const plannedPublication = "spacegrid"

// Plan returns a reader's settings for tables of the database at dsn, as YAML with keys and indexes.
// Its comments give triggers, cascades, who checks each constraint, the rights that the reader needs, and what is still missing. from is
// where members will find the connection string: env:NAME or file:path. Plan reads only the catalog.
// It sets follow for the tables of the grid if the server and the role allow that as they are.
// It fails for tables that do not exist or have no key, and names all of them.
func Plan(ctx context.Context, dsn, from string, names []string, owner source.Owner) (string, error) {
	draft := config{DSN: from}
	spaces := pgtable.SpaceNames(names)
	for i, name := range names {
		writes := owner != source.OwnerDatabase
		draft.Tables = append(draft.Tables, tableConfig{Table: name, Space: spaces[i], Owner: owner, Enforce: writes, Constraints: writes, Wait: writes})
	}
	text, err := draft.format()
	if err != nil {
		return "", err
	}
	c, err := parseConfig(text)
	if err != nil {
		return "", err
	}
	db, err := open(dsn, c, source.Settings{Name: "plan"})
	if err != nil {
		return "", err
	}
	defer db.pool.Close()
	return db.plan(ctx)
}

func (db *database) plan(ctx context.Context) (string, error) {
	s, err := db.describeServer(ctx)
	if err != nil {
		return "", err
	}
	var (
		fatal, missing problems
		notes          []string
		tables         []*table
	)
	canPublish := s.canCreate
	for i := range db.config.Tables {
		c := &db.config.Tables[i]
		described, err := pgtable.Describe(ctx, db.pool, c.Table)
		if fatal.add(err); err != nil {
			continue
		}
		c.Indexes = nil
		for _, column := range described.Columns {
			if column.Type.Supported() {
				c.Columns = append(c.Columns, columnConfig{Name: column.Name})
			} else {
				notes = append(notes, fmt.Sprintf("Column %s of %s is left out: the type %s has no mapping.", column.Name, described, column.Type.Name))
			}
		}
		if len(c.Columns) == len(described.Columns) {
			c.Columns = nil // so that columns added later are mapped too
		}
		t, err := describeTable(ctx, db.pool, c)
		if t == nil {
			fatal.add(err)
			continue
		}
		missing.add(err)
		rights, err := db.rightsOn(ctx, t)
		fatal.add(err)
		*c, tables, canPublish = t.resolved(), append(tables, t), canPublish && rights.owns
	}
	if len(fatal) > 0 {
		return "", fatal.err()
	}
	if db.config.follows() && !canPublish {
		db.config.Publication = plannedPublication
	}
	notes = append(notes, db.planFollowing(ctx, s, tables, canPublish)...)
	for _, t := range tables {
		effects, err := db.unseenEffects(ctx, t)
		if notes = append(notes, effects...); err != nil {
			return "", err
		}
	}
	constraints, err := db.constraintNotes(ctx, tables)
	if err != nil {
		return "", err
	}
	notes = append(notes, constraints...)
	notes = append(append(notes, "The reader needs:"), db.grants(s, tables)...)
	notes = append(notes, db.writerNotes(ctx, tables)...)
	if missing.add(db.checkPrerequisites(ctx, s, tables)); len(missing) > 0 {
		notes = append(notes, "Still missing:")
		for line := range strings.Lines(missing.err().Error()) {
			notes = append(notes, "  "+strings.TrimSpace(line))
		}
	}
	text, err := db.config.format()
	return comment(notes) + text, err
}

// grants returns the statements that give the role what the reader needs.
func (db *database) grants(s *server, tables []*table) []string {
	var names []string
	for _, t := range tables {
		names = append(names, t.codec.Table.SQL())
	}
	on := fmt.Sprintf(" ON %s TO %s;", strings.Join(names, ", "), s.role)
	rights := []string{"  GRANT SELECT" + on}
	if !tables[0].followed() {
		rights = []string{"  GRANT SELECT, INSERT, UPDATE, DELETE" + on, "  CREATE SCHEMA IF NOT EXISTS spacegrid AUTHORIZATION " + s.role + ";"}
	}
	if !db.config.follows() {
		return rights
	}
	publish := fmt.Sprintf("  GRANT CREATE ON DATABASE %s TO %s; -- and to own the tables, for its publication", s.database, s.role)
	if db.config.Publication != "" {
		publish = "  " + s.createPublication(db.config.Publication, tables) + ";"
	}
	return slices.Concat([]string{"  ALTER ROLE " + s.role + " REPLICATION;"}, rights, []string{publish})
}

// planFollowing sets follow for the tables of the grid that can be followed, and returns notes on that.
func (db *database) planFollowing(ctx context.Context, s *server, tables []*table, canPublish bool) (notes []string) {
	switch {
	case db.config.shares():
		return []string{
			"A transaction that conflicts with SQL is rejected, and so are later ones that wrote one of its rows. So keep counters out of these tables.",
			"List the columns that only SQL updates, such as a price, in sql_columns. Their changes conflict with nothing.",
		}
	case db.config.follows():
		return nil
	}
	db.config.Tables[0].Follow = true
	problem := cmp.Or(db.checkReplication(ctx, s), db.checkNotSynchronous(ctx), db.checkMessages(ctx, s))
	if db.config.Tables[0].Follow = false; problem == nil && !canPublish {
		problem = fmt.Errorf("role %s cannot publish the tables", s.role)
	}
	for _, t := range tables {
		why := problem
		if why == nil {
			why = t.checkReplicable(ctx, db.pool)
		}
		if t.Follow = why == nil; why != nil {
			first, _, _ := strings.Cut(why.Error(), "\n")
			notes = append(notes, "Without follow: true, entries do not get what other writers do to their rows. It is not set, because "+first)
		}
	}
	if db.config.follows() {
		notes = append(notes, "With follow: true, entries get what other writers do to their rows. That takes a replication slot.")
	}
	return slices.Compact(notes)
}

// writerNotes returns the notes on tables that the grid writes, whether or not they are followed.
func (db *database) writerNotes(ctx context.Context, tables []*table) []string {
	if tables[0].followed() {
		return nil
	}
	unfollowed := &database{config: new(config), pool: db.pool}
	return unfollowed.ownedNotes(ctx, tables)
}

// comment returns lines as a YAML comment. A line break in a name from the catalog cannot end it.
func comment(lines []string) string {
	var out strings.Builder
	for _, line := range lines {
		out.WriteString("# " + strings.Map(func(r rune) rune {
			if unicode.IsGraphic(r) {
				return r
			}
			return '?'
		}, line) + "\n")
	}
	return out.String()
}
