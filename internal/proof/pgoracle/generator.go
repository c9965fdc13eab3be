package pgoracle

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// strayField is a field for which no table has a column.
const strayField = "stray"

// Stored is what the reference has under a key.
type Stored struct {
	Version string // changes with every write
	Parent  string
	Outside bool // of the table's where
}

// Snapshot is the result of Schema.SnapshotQuery.
type Snapshot map[Key]Stored

// Generator draws rounds and transactions that fit the rows of the reference. It does not imitate PostgreSQL: a transaction
// may be invalid by accident, and its Verdict tells.
type Generator struct {
	*Schema
	chance
	// Expected is what the round has led to so far.
	Expected Expected

	// As in swarm testing, each seed favors one event, and only some let cascades reach entries.
	favored  Event
	cascades bool

	rows    Snapshot
	expired map[Key]bool // rows whose entries have left
	round   Round
	// frozen are the keys whose entries may differ from their rows until the round ends, so no transaction may use them.
	frozen map[Key]bool
	// atStart has the rows when the round began, and withoutEntryAtStart those that had no entry, or may have had none.
	atStart             Snapshot
	withoutEntryAtStart map[Key]bool
	rounds, serial      int
}

// NewGenerator returns the generator of a schema. Call See before the first round.
func NewGenerator(s *Schema) *Generator {
	g := &Generator{Schema: s, chance: chance{rand.New(rand.NewPCG(s.Seed, 1))}, expired: map[Key]bool{}}
	g.favored, g.cascades = pick(g.chance, []Event{NoEvent, Expiry}), s.Reader && g.percent(60)
	if s.Reader {
		g.favored = pick(g.chance, []Event{NoEvent, NoEvent, NoEvent, NoEvent, Migrate, Migrate, Migrate, Expiry, ColdStart})
	}
	return g
}

// See takes in the rows of the reference.
func (g *Generator) See(rows Snapshot) {
	g.rows = rows
	maps.DeleteFunc(g.expired, func(k Key, _ bool) bool { return rows[k].Version == "" })
}

// usable reports whether a key has an entry that transactions may write.
func (g *Generator) usable(k Key) bool {
	return g.rows[k].Version != "" && !g.withoutEntry(k) && !g.frozen[k]
}

func (g *Generator) withoutEntry(k Key) bool { return g.rows[k].Outside || g.expired[k] }

// draft is a transaction that is being drawn.
type draft struct {
	*Generator
	writes Transaction
	// focus is the few related keys that it writes, some of them repeatedly. If it is empty, all keys are different.
	focus   []Key
	present map[Key]bool // as its own writes have left them
}

// Next draws a transaction, which may be empty.
func (g *Generator) Next() Transaction {
	d := &draft{Generator: g, present: map[Key]bool{}}
	count := pick(g.chance, []int{1, 1, 1, 2, 3, 4})
	if g.percent(35) {
		d.drawFocus()
		count = 2 + g.IntN(5)
	}
	for range count {
		if k := d.drawKey(); !g.frozen[k] && !g.withoutEntry(k) && (d.focus != nil || !d.writes.writes(k)) {
			d.write(k)
		}
	}
	if g.round.Invalid && g.percent(8) {
		d.spoil()
	}
	return d.writes
}

func (d *draft) drawKey() Key {
	switch n := len(d.writes); {
	case d.focus == nil:
		return pick(d.chance, pick(d.chance, d.Tables).Keys())
	case d.percent(35):
		return pick(d.chance, d.focus)
	case n == 0:
		return d.focus[0]
	case d.writes[n-1].removes(): // a row that was removed tends to come back, and otherwise the keys take turns
		return d.writes[n-1].Key
	default:
		return d.focus[(slices.Index(d.focus, d.writes[n-1].Key)+1)%len(d.focus)]
	}
}

// drawFocus takes a row, its parent, and sometimes one more row.
func (d *draft) drawFocus() {
	k, other := d.drawKey(), d.drawKey()
	for try := 0; try < 3 && d.rows[k].Parent == ""; try++ {
		k = d.drawKey()
	}
	if d.focus = []Key{k}; d.rows[k].Parent != "" {
		d.focus = append(d.focus, Key{d.Table(k.Table).Parent.Name, d.rows[k].Parent})
	}
	if d.percent(30) {
		d.focus = append(d.focus, other)
	}
}

func (d *draft) has(k Key) bool {
	if present, written := d.present[k]; written {
		return present
	}
	return d.rows[k].Version != ""
}

func (d *draft) write(k Key) {
	t, w := d.Table(k.Table), Write{Key: k, Kind: Update}
	removes := 20
	if len(d.focus) > 1 && k == d.focus[1] {
		removes = 70
	}
	switch {
	case !d.has(k):
		w.Kind = pick(d.chance, []WriteKind{Put, Insert})
	case d.rows[k].Version != "" && d.percent(removes): // a commit has no trace of an entry that it has created and removed
		w.Kind = pick(d.chance, []WriteKind{Delete, Take})
	case d.percent(20):
		w.Kind = Replace
	}
	if !w.removes() {
		d.drawValues(t, &w)
	}
	d.writes, d.present[k] = append(d.writes, w), !w.removes()
}

func (d *draft) drawValues(t *Table, w *Write) {
	whole := w.Kind != Update
	if w.Set, w.Add = (Row{}), (Row{}); whole {
		w.Set[idColumn] = t.literal(w.Key.ID)
	}
	for i := range t.Columns {
		c := &t.Columns[i]
		wanted := d.percent(35) || c.Kind == Parent && d.percent(60) || whole && c.Kind == Number
		// A statement that changes nothing fires triggers and meets policies, and such a write is not sent.
		wanted = wanted || i == 0 && (t.Rewrites || t.Audited || t.Policies != nil)
		switch {
		case !c.writable():
		case !wanted && whole && !d.Reader:
			w.Set[c.Name] = Null // a sink leaves the column of an absent field alone
		case !wanted:
		case !whole && (c.Kind == Number || c.Kind == Counter) && d.percent(70):
			w.Add[c.Name] = Int(1 + d.IntN(9))
		default:
			w.Set[c.Name] = d.drawValue(t, c)
		}
	}
	if len(w.Set)+len(w.Add) == 0 {
		w.Add[numberColumn] = Int(1)
	}
}

func (d *draft) drawValue(t *Table, c *Column) Value {
	d.serial++
	switch {
	case c.Kind == Number:
		return Int(100 * d.serial) // never the value that it has
	case c.Kind == Counter, c.Kind == Quantity:
		return Int(d.IntN(50))
	case c.Kind == Parent:
		return d.drawParent(t.Parent)
	case d.percent(15):
		return Null
	case c.Kind == Unique:
		return Int(d.IntN(60))
	case c.Kind == Enum:
		return Text(pick(d.chance, d.Labels))
	case c.Kind == Large && d.focus == nil: // beyond a limit, a commit has only the net effect of repeated writes
		return Text(strings.Repeat(strconv.Itoa(d.serial)+" ", 1000+d.IntN(3000)))
	}
	return Text("w" + strconv.Itoa(d.serial))
}

func (d *draft) drawParent(parents *Table) Value {
	k := pick(d.chance, parents.Keys())
	if len(d.focus) > 1 && d.focus[1].Table == parents.Name && d.percent(50) {
		k = d.focus[1]
	}
	if d.frozen[k] || !d.has(k) && !d.percent(5) {
		return Null
	}
	return parents.literal(k.ID)
}

// spoil appends a write that the tables cannot take as it is.
func (d *draft) spoil() {
	t := pick(d.chance, d.Tables)
	k := pick(d.chance, t.Keys())
	if taken := slices.DeleteFunc(t.Keys(), func(k Key) bool { return !d.withoutEntry(k) }); len(taken) > 0 && d.Reader && d.percent(50) {
		k = pick(d.chance, taken)
	}
	if d.frozen[k] || d.writes.writes(k) || d.withoutEntry(k) && !d.Reader {
		return
	}
	w := Write{Key: k, Kind: Update}
	switch {
	case d.withoutEntry(k):
		w.Kind = Insert
	case !d.has(k):
		w.Kind = Put
	case t.Collated && d.percent(60):
		w.Kind, w.Key.ID = Put, strings.ToUpper(k.ID)
	}
	if d.drawValues(t, &w); d.frozen[w.Key] {
		return
	}
	bad := []Row{{numberColumn: Null}, {numberColumn: Int(2_000_000_000)}}
	if t.Column("qty") != nil {
		bad = append(bad, Row{"qty": Int(-1)})
	}
	if t.Column("level") != nil {
		bad = append(bad, Row{"level": Text("none")})
	}
	if d.Reader && !t.Granted && d.percent(50) {
		bad = append(bad, Row{strayField: Int(1)})
	}
	if w.Kind != Insert && w.Key == k {
		for name, value := range pick(d.chance, bad) {
			w.Set[name] = value
			delete(w.Add, name)
		}
	}
	d.writes = append(d.writes, w)
}
