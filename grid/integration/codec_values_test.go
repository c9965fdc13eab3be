package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

type (
	hiddenMoney struct{ cents int64 }
	jsonMoney   struct{ cents int64 }
	calendarDay time.Time
	// halfHiddenMoney has data in an exported and an unexported field.
	halfHiddenMoney struct {
		Currency string
		cents    int64
	}
	// notedTime gets the marshalers of time.Time, which know nothing of Note.
	notedTime struct {
		time.Time
		Note string
	}
)

func (m jsonMoney) MarshalJSON() ([]byte, error)  { return json.Marshal(m.cents) }
func (m *jsonMoney) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &m.cents) }

func (m halfHiddenMoney) MarshalJSON() ([]byte, error) {
	return json.Marshal(fmt.Sprint(m.Currency, " ", m.cents))
}

func (m *halfHiddenMoney) UnmarshalJSON(b []byte) error {
	_, err := fmt.Sscan(strings.Trim(string(b), `"`), &m.Currency, &m.cents)
	return err
}

// holder is an entry with one field of any type.
type holder[V any] struct {
	ID string `grid:"id,key"`
	V  V      `grid:"v"`
}

func spaceOf[T any](ctx context.Context, t *testing.T, g *grid.Grid, name string, values ...T) *grid.Space[T] {
	t.Helper()
	s, err := grid.OpenSpace[T](ctx, g, name)
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range values {
		if _, err := s.Write(ctx, v); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func fromJSON(t *testing.T, text string) []byte {
	t.Helper()
	b, err := msgp.FromJSON(nil, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// putEntry writes an entry without a Go type, as another port or version does.
func putEntry(ctx context.Context, t *testing.T, g *grid.Grid, spaceName, key string, value []byte, lease time.Duration) {
	t.Helper()
	err := g.Transact(ctx, func(tx *grid.Tx) error {
		return tx.Write(spaceName, grid.Entry{Key: []byte(key), Kind: grid.Fields, Value: value, Lease: lease})
	})
	if err != nil {
		t.Fatal(err)
	}
}

// getEntry returns an entry and its value as JSON.
func getEntry(ctx context.Context, t *testing.T, g *grid.Grid, spaceName, key string) (e grid.Entry, text string) {
	t.Helper()
	err := g.Transact(ctx, func(tx *grid.Tx) (err error) {
		e, err = tx.Read(spaceName, []byte(key))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	b, err := msgp.AppendJSON(nil, e.Value)
	if err != nil {
		t.Fatal(err)
	}
	return e, string(b)
}

func wantError(t *testing.T, err, want error, texts ...string) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got %v, want %v with %q", err, want, texts)
		return
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("%v lacks %q", err, text)
		}
	}
}

// Data in unexported fields comes back, or is refused with the name of its field.
func TestUnexportedDataIsNotDropped(t *testing.T) {
	g, ctx := open(t, grid.Config{})
	type Tracking struct{ dirty bool }
	type order struct {
		sync.Mutex
		Tracking
		ID    string      `grid:"id,key"`
		Total jsonMoney   `grid:"total"`
		Due   calendarDay `grid:"due"`
		From  netip.Addr  `grid:"from,omitempty"`
		Count big.Int     `grid:"count,omitempty"`
		cache map[string]int
	}
	due, from := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), netip.MustParseAddr("10.0.0.1")
	b, err := grid.Marshal(&order{Tracking: Tracking{true}, ID: "a", Total: jsonMoney{1250}, Due: calendarDay(due), From: from, Count: *big.NewInt(7), cache: map[string]int{}})
	var o order
	if err = errors.Join(err, grid.Unmarshal(b, &o)); err != nil || o.Total.cents != 1250 || !time.Time(o.Due).Equal(due) || o.From != from || o.Count.Int64() != 7 {
		t.Errorf("read back %v %v %v %v, %v", o.Total, time.Time(o.Due), o.From, &o.Count, err)
	}
	o = order{}
	if err := grid.Unmarshal(fromJSON(t, `{"id":"a","total":{},"due":{}}`), &o); err != nil || o.Total.cents != 0 || !time.Time(o.Due).IsZero() {
		t.Errorf("an entry of an earlier release: %v %v, %v", o.Total, time.Time(o.Due), err)
	}

	_, err = grid.OpenSpace[holder[[]hiddenMoney]](ctx, g, "new")
	wantError(t, err, grid.ErrInvalid, `field "v"`, "hiddenMoney")
	if _, err := g.CreateSpace(ctx, space.Definition{Name: "old", Key: "id"}); err != nil {
		t.Fatal(err)
	}
	old := spaceOf(ctx, t, g, "old", holder[[]hiddenMoney]{"zero", []hiddenMoney{{}}})
	if _, err := old.Read(ctx, "zero"); err != nil {
		t.Error(err)
	}
	_, err = old.Write(ctx, holder[[]hiddenMoney]{"a", []hiddenMoney{{}, {1250}}})
	wantError(t, err, grid.ErrInvalid, `field "v.1"`)
	for _, v := range []any{hiddenMoney{1}, halfHiddenMoney{"EUR", 1}, notedTime{due, "note"}} {
		_, err = grid.Marshal(holder[any]{V: v})
		wantError(t, err, grid.ErrInvalid, `field "v"`)
	}
}

// A value that contains itself is an error wherever it is encoded.
func TestCyclicValuesAreRefused(t *testing.T) {
	type link struct {
		Next *link `grid:"next"`
	}
	type ring = holder[*link]
	g, ctx := open(t, grid.Config{})
	rings := spaceOf(ctx, t, g, "rings", ring{ID: "a"})
	r := &link{}
	r.Next = r
	_, marshaled := grid.Marshal(r)
	_, written := rings.Write(ctx, ring{"a", r})
	_, changed := rings.Change(ctx, "a", grid.Set("v", r))
	_, filtered := rings.ReadMatch(ctx, grid.Where("v = ?", r), grid.ReadOptions{})
	_, matched := rings.ReadMatch(ctx, grid.Template{"v": r}, grid.ReadOptions{})
	updated := rings.Update(ctx, "a", func(v *ring) error { v.V = r; return nil })
	transacted := g.Transact(ctx, func(tx *grid.Tx) error { return rings.In(tx).Write(ring{"a", r}) })
	for _, err := range []error{marshaled, written, changed, filtered, matched, updated, transacted} {
		wantError(t, err, grid.ErrInvalid, "nested more than 16 deep", "next.next")
	}
}

// Read, edit and write keeps the fields that the struct lacks, at any depth.
func TestAnOlderStructKeepsNewerFields(t *testing.T) {
	type line struct {
		SKU string `grid:"sku"`
		N   int    `grid:"n"`
	}
	type cart struct {
		ID    string `grid:"id,key"`
		Note  string `grid:"note,omitempty"`
		Buyer struct {
			Name string `grid:"name"`
		} `grid:"buyer"`
		Lines []line          `grid:"lines"`
		Saved map[string]line `grid:"saved"`
	}
	const (
		before = `{"id":"a","mail":"m","note":"x","buyer":{"name":"ann","vip":true},"saved":{"p":{"n":1,"sku":"p","x":1},"q":{"n":1,"sku":"q","x":2}},` +
			`"lines":[{"n":1,"sku":"a","x":1},{"n":1,"sku":"b","x":2},{"n":1,"sku":"c","x":3}]}`
		after = `{"id":"a","mail":"m","buyer":{"vip":true,"name":"bob"},"lines":[{"n":1,"x":2,"sku":"b"},{"n":1,"sku":"d"},{"n":2,"x":3,"sku":"c"}],` +
			`"saved":{"q":{"n":1,"x":2,"sku":"q"}}}`
	)
	edit := func(c *cart) error {
		c.Note, c.Buyer.Name, c.Lines = "", "bob", []line{c.Lines[1], {"d", 1}, {"c", 2}}
		delete(c.Saved, "p")
		return nil
	}
	g, ctx := open(t, grid.Config{})
	carts := spaceOf[cart](ctx, t, g, "carts")
	inTransaction := func(read func(grid.TxSpace[cart]) (cart, error)) func() error {
		return func() error {
			return g.Transact(ctx, func(tx *grid.Tx) error {
				c, err := read(carts.In(tx))
				if err != nil {
					return err
				}
				return errors.Join(edit(&c), carts.In(tx).Write(c))
			})
		}
	}
	for name, run := range map[string]func() error{
		"Update": func() error { return carts.Update(ctx, "a", edit) },
		"Read":   inTransaction(func(s grid.TxSpace[cart]) (cart, error) { return s.Read("a") }),
		"First":  inTransaction(func(s grid.TxSpace[cart]) (cart, error) { return s.First(nil) }),
	} {
		putEntry(ctx, t, g, "carts", "a", fromJSON(t, before), 0)
		if err := run(); err != nil {
			t.Fatal(name, err)
		}
		if _, got := getEntry(ctx, t, g, "carts", "a"); got != after {
			t.Errorf("%s leaves\n%s, want\n%s", name, got, after)
		}
	}
	for name, run := range map[string]func() error{
		"Take":          inTransaction(func(s grid.TxSpace[cart]) (cart, error) { return s.Take("a") }),
		"a blind write": inTransaction(func(grid.TxSpace[cart]) (cart, error) { return cart{ID: "a", Lines: make([]line, 2)}, nil }),
	} {
		putEntry(ctx, t, g, "carts", "a", fromJSON(t, before), 0)
		if err := run(); err != nil {
			t.Fatal(name, err)
		}
		if _, got := getEntry(ctx, t, g, "carts", "a"); strings.Contains(got, "mail") {
			t.Errorf("%s does not replace the entry: %s", name, got)
		}
	}
}

// Go types take what declared fields take. An error names the key, the field and both types.
func TestStoredValuesAreConvertedWithoutLoss(t *testing.T) {
	type event struct {
		ID    string          `grid:"id,key"`
		At    time.Time       `grid:"at"`
		Until time.Time       `grid:"until"`
		N     int             `grid:"n"`
		Small uint8           `grid:"small"`
		Price decimal.Decimal `grid:"price"`
		Ref   uuid.UUID       `grid:"ref"`
		Seats map[int]bool    `grid:"seats"`
	}
	g, ctx := open(t, grid.Config{})
	events, ref := spaceOf[event](ctx, t, g, "events"), uuid.UUID{1}
	putEntry(ctx, t, g, "events", "a", fromJSON(t,
		`{"at":"2026-01-01T01:00:00+01:00","until":null,"n":5.0,"small":"7","price":12.5,"ref":"`+ref.String()+`","seats":{"3":"true"}}`), 0)
	e, err := events.Read(ctx, "a")
	if err != nil || e.At.Unix() != 1767225600 || !e.Until.IsZero() || e.N != 5 || e.Small != 7 || e.Price.String() != "12.5" || e.Ref != ref || !e.Seats[3] {
		t.Errorf("%+v, %v", e, err)
	}
	for text, want := range map[string]string{
		`{"n":12.5}`:                   `entry "b": field "n": 12.5 does not fit int (it is a float)`,
		`{"small":256.0}`:              `field "small": 256.0 does not fit uint8`,
		`{"at":"2026-01-01T00:00:00"}`: `field "at": "2026-01-01T00:00:00" does not fit time.Time (it is a string)`,
		`{"price":"nope"}`:             `field "price": "nope" does not fit decimal.Decimal`,
		`{"seats":{"3":[]}}`:           `field "seats.3": [] does not fit bool (it is a list)`,
		`{"ref":"sixteen letters!"}`:   `field "ref"`,
	} {
		putEntry(ctx, t, g, "events", "b", fromJSON(t, text), 0)
		_, err := events.Read(ctx, "b")
		wantError(t, err, grid.ErrWrongKind, want)
		_, err = events.ReadMatch(ctx, grid.Template{"id": "b"}, grid.ReadOptions{})
		wantError(t, err, grid.ErrWrongKind, want, `entry "b"`)
	}
}

// A mutation through a typed space leaves an entry that its struct can read.
func TestMutationsAreCheckedAgainstTheStruct(t *testing.T) {
	type stock struct {
		ID     string          `grid:"id,key"`
		Left   int             `grid:"left"`
		Shelf  uint8           `grid:"shelf"`
		Level  slog.Level      `grid:"level"`
		Levels []slog.Level    `grid:"levels"`
		Price  decimal.Decimal `grid:"price"`
	}
	var log strings.Builder
	g, ctx := open(t, grid.Config{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	stocks := spaceOf(ctx, t, g, "stocks", stock{ID: "a"})
	c, err := stocks.Change(ctx, "a", grid.Set("left", "4"), grid.Add("left", 1.0), grid.Set("level", slog.LevelWarn),
		grid.Push("levels", slog.LevelError), grid.Set("price", "12.50"), grid.Add("lft", -1), grid.Add("lft", -1))
	if got := fmt.Sprint(c.Value); err != nil || got != "{a 5 0 WARN [ERROR] 12.5}" {
		t.Errorf("%s, %v", got, err)
	}
	if n := strings.Count(log.String(), "field=lft"); n != 1 {
		t.Errorf("%d warnings of a field that the struct lacks: %s", n, &log)
	}
	held, err := stocks.Claim(ctx, "a", grid.ClaimOptions{})
	if err != nil {
		t.Fatal(err)
	}
	wantError(t, held.Nack(ctx, grid.NackOptions{}, grid.Set("left", "many")), grid.ErrInvalid, `"left"`)
	wantError(t, held.Nack(ctx, grid.NackOptions{}), nil)
	for _, x := range []struct {
		part grid.ChangePart
		want error
	}{
		{grid.Set("left", "many"), grid.ErrInvalid}, {grid.Add("left", 0.5), grid.ErrInvalid}, {grid.Set("shelf", 256), grid.ErrInvalid},
		{grid.Add("shelf", -1), grid.ErrRange}, {grid.Add("shelf", 256).Max(1000), grid.ErrRange}, {grid.Push("levels", true), grid.ErrInvalid},
		{grid.Add("price", 1), grid.ErrWrongKind}, {grid.Highest("price", decimal.NewFromInt(9)), grid.ErrInvalid},
	} {
		_, err := stocks.Change(ctx, "a", x.part)
		wantError(t, err, x.want)
		_, err = stocks.ChangeMatch(ctx, nil, 1, x.part)
		wantError(t, err, x.want)
		wantError(t, g.Transact(ctx, func(tx *grid.Tx) error { _, err := stocks.In(tx).Change("a", x.part); return err }), x.want)
	}
	if v, err := stocks.Read(ctx, "a"); err != nil || fmt.Sprint(v) != fmt.Sprint(c.Value) {
		t.Errorf("the refusals left %v, %v", v, err)
	}
}

// keysOf returns the keys of the values that pass a filter, sorted.
func keysOf[T any](ctx context.Context, s *grid.Space[T], f grid.Filter, key func(T) string) (string, error) {
	var keys []string
	for v, err := range s.Query(ctx, f) {
		if err != nil {
			return "", err
		}
		keys = append(keys, key(v))
	}
	slices.Sort(keys)
	return strings.Join(keys, " "), nil
}

// A filter on a type that is stored as bytes finds its values, or is refused.
func TestFiltersOnMarshaledFields(t *testing.T) {
	type payment struct {
		ID     string          `grid:"id,key"`
		Ref    uuid.UUID       `grid:"ref,index"`
		Level  slog.Level      `grid:"level"`
		Levels []slog.Level    `grid:"levels"`
		Amount decimal.Decimal `grid:"amount"`
		Fee    float64         `grid:"fee"`
	}
	g, ctx := open(t, grid.Config{})
	one, two := uuid.UUID{1}, uuid.UUID{2}
	payments := spaceOf(ctx, t, g, "payments",
		payment{"a", one, slog.LevelWarn, []slog.Level{slog.LevelError}, decimal.New(1250, -2), 0.5}, payment{ID: "b", Ref: two})
	many := make([]uuid.UUID, predicate.MaxList)
	for i := range many {
		many[i] = uuid.UUID{2, byte(i >> 8), byte(i)}
	}
	putEntry(ctx, t, g, "payments", "json", fromJSON(t, `{"ref":"`+one.String()+`"}`), 0)
	for i, x := range []struct {
		f    grid.Filter
		want string
	}{
		{grid.Where("ref = ?", one), "a json"}, {grid.Where("ref = '" + one.String() + "'"), "a json"}, {grid.Template{"ref": one.String()}, "a json"},
		{grid.Where("ref <> ?", one), "b"}, {grid.Where("ref in ?", []uuid.UUID{one, two}), "a b json"}, {grid.Where("ref > :r", map[string]any{"r": one}), "b"},
		{grid.Where("level = ?", slog.LevelWarn), "a"}, {grid.Where("level prefix 'W'").And(grid.Template{"level": slog.LevelWarn}), "a"},
		{grid.Where("levels contains ?", slog.LevelError), "a"}, {grid.Where("fee > ?", decimal.New(25, -2)), "a"},
		{grid.Template{"fee": decimal.Zero}, "b"}, {grid.Where("ref in ?", many), "b"},
	} {
		if got, err := keysOf(ctx, payments, x.f, func(p payment) string { return p.ID }); got != x.want || err != nil {
			t.Errorf("filter %d finds %q, %v; want %q", i, got, err, x.want)
		}
	}
	for _, f := range []grid.Filter{
		grid.Where("amount > 10"), grid.Where("amount = ?", decimal.New(125, -1)), grid.Where("amount * 2 > fee"), grid.Template{"amount": 12.5},
	} {
		_, err := payments.ReadMatch(ctx, f, grid.ReadOptions{})
		wantError(t, err, grid.ErrInvalid, `field "amount"`, "tag option number")
	}
	_, err := payments.ReadMatch(ctx, grid.Where("level > ?", slog.LevelInfo), grid.ReadOptions{})
	wantError(t, err, grid.ErrInvalid, `field "level"`)

	if n, err := g.Count(ctx, "payments", grid.Where("level = ? and ref = ?", slog.LevelWarn, one)); n != 1 || err != nil {
		t.Errorf("without the struct: %d, %v", n, err)
	}
	_, err = g.Count(ctx, "payments", grid.Where("amount > ?", decimal.New(1, 0)))
	wantError(t, err, grid.ErrInvalid, `field "amount"`)
}

// A UUID is a key and a routing field by its text.
func TestUUIDAsTheKey(t *testing.T) {
	type session struct {
		ID   uuid.UUID `grid:"id,key"`
		User uuid.UUID `grid:"user,routing"`
		N    int       `grid:"n"`
	}
	g, ctx := open(t, grid.Config{})
	in := session{uuid.UUID{1}, uuid.UUID{2}, 1}
	sessions := spaceOf(ctx, t, g, "sessions", in)
	if got, err := sessions.Read(ctx, grid.RoutedKey{Routing: in.User, Key: in.ID}); got != in || err != nil {
		t.Errorf("%v, %v", got, err)
	}
	if got, err := sessions.ReadMatch(ctx, grid.Template{"user": in.User, "id": in.ID}, grid.ReadOptions{}); got != in || err != nil {
		t.Errorf("%v, %v", got, err)
	}
	if _, got := getEntry(ctx, t, g, "sessions", fmt.Sprintf("{%s}%s", in.User, in.ID)); !strings.Contains(got, in.ID.String()) {
		t.Errorf("as JSON: %s", got)
	}
	in.ID = uuid.UUID{3}
	if c, err := sessions.Change(ctx, grid.RoutedKey{Routing: in.User, Key: in.ID}, grid.OrCreate(), grid.Add("n", 1)); c.Value != in || err != nil {
		t.Errorf("%v, %v", c, err)
	}
	_, err := grid.Key(time.Now())
	wantError(t, err, grid.ErrInvalid)
}
