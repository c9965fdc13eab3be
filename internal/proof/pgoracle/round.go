package pgoracle

import (
	"fmt"
	"slices"
	"strconv"
)

// Event is what happens in a round after its transactions.
type Event string

// The events.
const (
	NoEvent Event = "nothing else"
	// Expiry gives an entry a lease, detaches its children, and writes another space until it has ended.
	Expiry Event = "an expiry"
	// Migrate alters a table.
	Migrate Event = "a migration"
	// Disconnect ends the grid's sessions in the database, and Crash kills all members.
	Disconnect Event = "lost connections"
	Crash      Event = "a crash"
	// ColdStart starts the members without their logs. If the sink stops, the operator keeps one side.
	ColdStart Event = "a cold start"
	// OtherWriter runs transactions as SQL on the tables, and LostSlot does so after it has dropped the reader's slot. Both need Follow.
	OtherWriter Event = "another writer"
	LostSlot    Event = "a lost slot"
	// Restore replaces the tables by a dump of them. SetBack does so with a dump from the start of the round, which loses its
	// writes as a failover to a standby that is behind does.
	Restore Event = "a dump and restore"
	SetBack Event = "a database that is set back"
)

// Round is some transactions, an event, and a comparison.
type Round struct {
	Transactions int
	Event        Event
	// Paused keeps all changes waiting until after the event.
	Paused bool
	// Invalid allows transactions that the reference refuses. Afterwards the operator drops their letters and corrects the
	// entries, or with CorrectFirst does so in the other order.
	Invalid, CorrectFirst bool
	KeepGrid              bool
}

// Migration is DDL for both copies.
type Migration struct {
	SQL string
	// Flushed asks for a comparison first, as the manual does. Resync has the operator resync the sink right after it.
	Flushed, Resync bool
	apply           func()
}

// Applied changes the Schema as the SQL has changed the tables.
func (m *Migration) Applied() { m.apply() }

// NextRound draws a round of at most left transactions. They grow, so that a simple fault has a short report.
func (g *Generator) NextRound(left int) Round {
	const longest = 240
	g.rounds++
	r := Round{Transactions: min(left, 1+g.IntN(min(longest, 15<<min(g.rounds, 4)))), Paused: g.percent(50)}
	r.Event = pick(g.chance, []Event{NoEvent, NoEvent, Expiry, Migrate, Disconnect})
	switch n := g.IntN(100); {
	case n == 0:
		r.Event = Crash
	case n == 1:
		r.Event = ColdStart
	case n < 4 && g.Reader:
		r.Event = Restore
	case n < 6 && g.Reader:
		r.Event = SetBack
	case n < 55:
		r.Event = g.favored
	case n < 75 && g.Follow:
		r.Event = OtherWriter
	case n < 80 && g.Follow:
		r.Event = LostSlot
	}
	switch {
	case r.Event == Restore, r.Event == SetBack:
		r.Paused, r.KeepGrid = false, g.percent(60) && len(g.expired) == 0
	case r.Event == ColdStart && g.Reader:
		r.Paused, r.KeepGrid = true, g.percent(60) && len(g.expired) == 0
	case r.Event == ColdStart, r.Event == Migrate && !g.Reader:
		r.Event = NoEvent
	case r.Event == NoEvent, r.Event == Disconnect:
		r.Invalid, r.CorrectFirst = g.percent(60), g.Reader && g.percent(50)
	}
	g.round, g.frozen, g.Expected = r, map[Key]bool{}, Expected{}
	g.atStart, g.withoutEntryAtStart = g.rows, map[Key]bool{}
	for k := range g.rows {
		g.withoutEntryAtStart[k] = g.withoutEntry(k) || g.Table(k.Table).OnMiss
	}
	return r
}

// NextMigration draws a migration of the present schema.
func (g *Generator) NextMigration() *Migration {
	t := pick(g.chance, g.Tables)
	g.serial++
	m, name := &t.Columns[1], "c"+strconv.Itoa(g.serial)
	alter := func(flushed bool, apply func(), format string, args ...any) *Migration {
		return &Migration{SQL: fmt.Sprintf("ALTER TABLE "+t.Name+" "+format, args...), Flushed: flushed, Resync: flushed && g.percent(30), apply: apply}
	}
	nothing := func() {}
	switch choice := g.IntN(9); {
	case choice == 0 && t.Column("level") != nil:
		return &Migration{SQL: fmt.Sprintf("ALTER TYPE level RENAME VALUE '%s' TO '%s'", g.Labels[0], name), Flushed: true, apply: func() { g.Labels[0] = name }}
	case choice == 1 || t.Granted:
		return alter(false, nothing, "ALTER %s TYPE bigint", m.Name)
	case choice == 2:
		return alter(false, func() { m.Name = name }, "RENAME %s TO %s", m.Name, name)
	case choice == 3:
		return alter(false, func() { t.Columns = append(t.Columns, Column{Name: name, Kind: Counter}) }, "ADD %s int NOT NULL DEFAULT 7", name)
	case choice == 4:
		return alter(false, func() { t.Columns = append(t.Columns, Column{Name: name, Kind: Drawn}) }, "ADD %s timestamptz DEFAULT clock_timestamp()", name)
	case choice == 5:
		return alter(true, nothing, "ALTER %[1]s TYPE int USING %[1]s / 10 + 1", m.Name)
	case choice == 6 && t.Column("body") != nil:
		return alter(true, func() {
			t.Columns = slices.DeleteFunc(t.Columns, func(c Column) bool { return c.Kind == Large })
		}, "DROP body")
	}
	return alter(true, nothing, "ADD %[3]s int; ALTER TABLE %[1]s ALTER %[3]s TYPE int USING %[2]s %% 1000 * 100; ALTER TABLE %[1]s DROP %[2]s; ALTER TABLE %[1]s RENAME %[3]s TO %[2]s",
		t.Name, m.Name, name)
}

// NextLease returns the key of an entry that is to expire, and the transactions that detach its children. No later one of
// the round uses it. ok is false if there is no such entry.
func (g *Generator) NextLease() (key Key, detach []Transaction, ok bool) {
	var candidates []Key
	for _, k := range SortedKeys(g.rows) {
		children := g.children(k)
		if g.usable(k) && !g.Table(k.Table).hides(k) && !slices.ContainsFunc(children, func(c Key) bool { return !g.usable(c) || c == k || g.Table(c.Table).hides(c) }) {
			candidates = append(candidates, slices.Repeat([]Key{k}, 1+8*len(children))...)
		}
	}
	if len(candidates) == 0 {
		return key, nil, false
	}
	key = pick(g.chance, candidates)
	for _, c := range g.children(key) {
		detach = append(detach, Transaction{{Key: c, Kind: Update, Set: Row{parentColumn: Null}, Add: Row{numberColumn: Int(1)}}})
	}
	g.frozen[key] = true
	return key, detach, true
}

// Expired records that an entry has left, and its row has stayed.
func (g *Generator) Expired(k Key) {
	if !g.Table(k.Table).OnMiss {
		g.expired[k] = true
	}
}

// Reloaded records that some keys have entries again if they have rows. Without keys, all have.
func (g *Generator) Reloaded(keys ...Key) {
	for _, k := range keys {
		delete(g.expired, k)
	}
	if keys == nil {
		clear(g.expired)
	}
}

func (g *Generator) children(parent Key) (keys []Key) {
	for _, k := range SortedKeys(g.rows) {
		if t := g.Table(k.Table); t.Parent != nil && (Key{t.Parent.Name, g.rows[k].Parent}) == parent {
			keys = append(keys, k)
		}
	}
	return keys
}
