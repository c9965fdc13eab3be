package pgoracle

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// countedItems is small, so that sales meet at the same rows. SQL changes the column other of the even ones, and sales the
// column note of the odd ones, so that only bounds and refusals reject. For the same reason, SQL changes the column cap of the
// odd ones only if it is the limit of a bound.
const countedItems = 6

// Counted is a shared table of items with two counters, a and b, and a table of orders. It draws sales and SQL's writes, and
// has a model of the rules for counters. Amounts are in the smallest unit of their columns.
type Counted struct {
	Seed   uint64
	Bounds []Bound
	// Decimal makes the counters and the limit numerics with two places, and Nullable lets them begin as null.
	Decimal, Nullable bool
	// Checked repeats the bounds as CHECKs. Constraints has the grid check those too. Audited adds a trigger on the counter a.
	Checked, Constraints, Audited bool

	chance
	sales int
}

// Bound compares a counter with the column cap if it is an upper one, and otherwise with a constant.
type Bound struct {
	Counter       int
	Upper, Strict bool
	Constant      int
}

// Item is a row, or an entry.
type Item struct {
	Counters [2]int
	Cap      int
	Uncapped bool // the column is null
}

// Items has the items by their keys.
type Items map[int]Item

// Addition adds to one counter of an item.
type Addition struct{ Item, Counter, Amount int }

// Sale is a transaction of the grid. It also inserts the order with its number.
type Sale struct {
	Number    int
	Additions []Addition
	// Noted is an item whose note it sets, or 0. Stranger gives the order a buyer whom the database refuses.
	Noted    int
	Stranger bool
}

// OfficeWrite is a statement of another writer. It adds to a counter, and may change the limit or another column.
type OfficeWrite struct {
	Addition
	Restock         int
	Uncap, Relabels bool
}

// CountedRound is some sales, an event and a comparison.
type CountedRound struct {
	Sales int
	// Paused keeps the sales waiting until after the event. Office mixes SQL's writes among them, and Strangers refusals.
	Paused, Office, Strangers bool
	Event                     Event
}

// Exact reports whether the model knows which sales are rejected. Otherwise that depends on when the sink has run.
func (r *CountedRound) Exact() bool { return r.Paused || !r.Office && !r.Strangers }

// DrawCounted returns the tables of a seed.
func DrawCounted(seed uint64) *Counted {
	r := chance{rand.New(rand.NewPCG(seed, 3))}
	c := &Counted{Seed: seed, chance: r, Decimal: r.percent(35), Nullable: r.percent(40), Constraints: r.percent(50), Audited: r.percent(25)}
	c.Checked = !c.Nullable && r.percent(50) // a CHECK passes a null counter
	for counter := range 2 {
		if r.percent(80 - 50*counter) {
			c.Bounds = append(c.Bounds, Bound{Counter: counter, Upper: true, Strict: r.percent(25)})
		}
		if r.percent(40) {
			c.Bounds = append(c.Bounds, Bound{Counter: counter, Strict: r.percent(25), Constant: -1 - r.IntN(20)})
		}
	}
	return c
}

// Name is that of the reader, and of the schema.
func (c *Counted) Name() string { return fmt.Sprint("c", c.Seed) }

// CounterName returns the column of a counter.
func CounterName(counter int) string { return "ab"[counter : counter+1] }

// Literal returns an amount as its column prints it.
func (c *Counted) Literal(amount int) string {
	if c.Decimal {
		return fmt.Sprintf("%.2f", float64(amount)/100)
	}
	return fmt.Sprint(amount)
}

func (c *Counted) conditions() (all []string) {
	for _, b := range c.Bounds {
		operator, limit := ">=", c.Literal(b.Constant)
		if b.Upper {
			operator, limit = "<=", "cap"
		}
		if b.Strict {
			operator = operator[:1]
		}
		all = append(all, CounterName(b.Counter)+" "+operator+" "+limit)
	}
	return all
}

// DDL creates and fills the tables in the first schema of the search path, and returns their items.
func (c *Counted) DDL() (string, Items) {
	const firstCap = 30
	number, rest, checks := "int", "NOT NULL DEFAULT 0", ""
	if c.Decimal {
		number = "numeric(12,2)"
	}
	if c.Nullable {
		rest = ""
	}
	if c.Checked && len(c.Bounds) > 0 {
		checks = ", CHECK (" + strings.Join(c.conditions(), "), CHECK (") + ")"
	}
	ddl := fmt.Sprintf(`CREATE TABLE items (id int PRIMARY KEY, a %[1]s %[2]s, b %[1]s %[2]s, cap %[1]s, note int, other int NOT NULL DEFAULT 0%[3]s);
CREATE TABLE buyers (id int PRIMARY KEY); INSERT INTO buyers VALUES (1);
CREATE TABLE orders (id int PRIMARY KEY, buyer int REFERENCES buyers);
CREATE TABLE audit (item int, added numeric);
INSERT INTO items (id, cap) SELECT n, %[4]s FROM generate_series(1, %[5]d) n;
`, number, rest, checks, c.Literal(firstCap), countedItems)
	if c.Audited {
		ddl += fmt.Sprintf(`CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS
	'BEGIN INSERT INTO %s.audit VALUES (NEW.id, coalesce(NEW.a, 0) - coalesce(OLD.a, 0)); RETURN NULL; END';
CREATE TRIGGER audit AFTER UPDATE OF a ON items FOR EACH ROW EXECUTE FUNCTION audit();
`, c.Name())
	}
	items := Items{}
	for id := 1; id <= countedItems; id++ {
		items[id] = Item{Cap: firstCap}
	}
	return ddl, items
}

// Config returns the settings of the reader. dsn names the connection string.
func (c *Counted) Config(dsn string) string {
	return fmt.Sprintf(`dsn: %s
tables:
  - {table: %[2]s.items, space: %[2]s_items, owner: shared, constraints: %t, counters: [a, b], bounds: [%s]}
  - {table: %[2]s.orders, space: %[2]s_orders, owner: grid}
`, dsn, c.Name(), c.Constraints, strings.Join(c.conditions(), ", "))
}

// NextRound draws a round of at most left sales.
func (c *Counted) NextRound(left int) CountedRound {
	const longest = 400
	r := CountedRound{Sales: min(left, 1+c.IntN(min(longest, 20+c.sales))), Paused: c.percent(55), Office: c.percent(75), Strangers: c.percent(40)}
	if r.Event = pick(c.chance, []Event{NoEvent, NoEvent, Disconnect}); c.percent(6) {
		r.Event = Crash
	}
	return r
}

// NextSale draws a sale, which may add to one counter several times.
func (c *Counted) NextSale(r *CountedRound) Sale {
	c.sales++
	s := Sale{Number: c.sales, Stranger: r.Strangers && c.percent(5)}
	for range pick(c.chance, []int{1, 1, 1, 2, 3}) {
		s.Additions = append(s.Additions, c.drawAddition())
	}
	if item := s.Additions[0].Item; item%2 == 1 && c.percent(15) {
		s.Noted = item
	}
	return s
}

func (c *Counted) drawAddition() Addition {
	return Addition{Item: 1 + c.IntN(countedItems), Counter: c.IntN(2), Amount: c.IntN(16) - 7}
}

// NextOfficeWrite draws whether SQL writes before the next sale, and what.
func (c *Counted) NextOfficeWrite(r *CountedRound) (w OfficeWrite, writes bool) {
	if !r.Office || !c.percent(20) {
		return w, false
	}
	w = OfficeWrite{Addition: c.drawAddition(), Uncap: c.percent(3)}
	if w.Relabels = w.Item%2 == 0 && c.percent(30); c.percent(30) {
		w.Restock = c.IntN(41) - 20
	}
	if w.Item%2 == 1 && !slices.ContainsFunc(c.Bounds, func(b Bound) bool { return b.Upper }) {
		w.Restock, w.Uncap = 0, false
	}
	return w, true
}

// SQL returns the statement of a write. A limit that is null stays so until a restock.
func (c *Counted) SQL(w *OfficeWrite) string {
	sets := fmt.Sprintf("%[1]s = coalesce(%[1]s, 0) + %s", CounterName(w.Counter), c.Literal(w.Amount))
	switch {
	case w.Uncap:
		sets += ", cap = NULL"
	case w.Restock != 0:
		sets += ", cap = coalesce(cap, 0) + " + c.Literal(w.Restock)
	}
	if w.Relabels {
		sets += ", other = other + 1"
	}
	return fmt.Sprintf("UPDATE items SET %s WHERE id = %d", sets, w.Item)
}

// Write applies what the database has accepted.
func (items Items) Write(w *OfficeWrite) {
	items.add(w.Addition)
	switch item := items[w.Item]; {
	case w.Uncap:
		items[w.Item] = Item{Counters: item.Counters, Uncapped: true}
	case w.Restock != 0:
		items[w.Item] = Item{Counters: item.Counters, Cap: item.Cap + w.Restock}
	}
}

func (items Items) add(a Addition) {
	item := items[a.Item]
	item.Counters[a.Counter] += a.Amount
	items[a.Item] = item
}

// With returns the items after some sales, whatever their bounds.
func (items Items) With(sales ...Sale) Items {
	next := maps.Clone(items)
	for _, s := range sales {
		for _, a := range s.Additions {
			next.add(a)
		}
	}
	return next
}

// excess returns by how much an item is beyond a bound, or 0.
func (b Bound) excess(item Item) int {
	n := b.Constant - item.Counters[b.Counter]
	if b.Upper {
		n = item.Counters[b.Counter] - item.Cap
	}
	if b.Strict {
		n++
	}
	if b.Upper && item.Uncapped {
		return 0
	}
	return max(n, 0)
}

func (c *Counted) worsens(before, after Items) bool {
	for id := range before {
		if slices.ContainsFunc(c.Bounds, func(b Bound) bool { return b.excess(after[id]) > b.excess(before[id]) }) {
			return true
		}
	}
	return false
}

// Refuses reports whether the grid refuses a sale on some entries. It checks each write.
func (c *Counted) Refuses(entries Items, s *Sale) bool {
	for _, a := range s.Additions {
		next := entries.With(Sale{Additions: []Addition{a}})
		if c.worsens(entries, next) {
			return true
		}
		entries = next
	}
	return false
}

// Rejects returns the numbers of the sales that the sink rejects, if it begins after SQL has left some rows. It checks the net
// effect of each. A rejected note takes the later notes of its item along, and no addition.
func (c *Counted) Rejects(rows Items, sales []Sale) (numbers []int) {
	chained := map[int]bool{}
	for _, s := range sales {
		if next := rows.With(s); !s.Stranger && !chained[s.Noted] && !c.worsens(rows, next) {
			rows = next
			continue
		}
		numbers, chained[s.Noted] = append(numbers, s.Number), s.Noted != 0
	}
	return numbers
}
