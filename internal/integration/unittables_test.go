package integration_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/unittables"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/processingunit"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

const shopSchema = `
CREATE TABLE products (sku text PRIMARY KEY, price numeric(8,2) NOT NULL);
CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, buyer varchar(8) NOT NULL);
CREATE TABLE order_lines (order_id bigint REFERENCES orders, line_no int, qty int NOT NULL, PRIMARY KEY (order_id, line_no));
INSERT INTO products VALUES ('tea', 3.20);
INSERT INTO orders (buyer) VALUES ('ann');
INSERT INTO order_lines VALUES (1, 1, 2)`

type product struct {
	SKU   string          `grid:"sku,key"`
	Price decimal.Decimal `grid:"price,decimal=8:2"`
}

type order struct {
	ID    int64  `grid:"id,key,auto"`
	Buyer string `grid:"buyer,maxlen=8"`
}

type line struct {
	Order int64 `grid:"order_id,key"`
	No    int   `grid:"line_no,key"`
	Qty   int   `grid:"qty"`
}

var (
	must   = accesstest.Must
	shared = postgrestest.Shared{Settings: []string{"wal_level = logical", "fsync = off", "max_replication_slots = 64", "max_wal_senders = 64", "max_connections = 300"}}
)

func TestMain(m *testing.M) {
	m.Run()
	if err := shared.Close(); err != nil {
		panic(err)
	}
}

// tableSite is a database with the schema, and the settings of a member in front of it.
type tableSite struct {
	*testing.T
	dsn    string
	keeper unittables.Config
	config grid.Config
}

func newSite(t *testing.T, server *pgtest.Server) *tableSite {
	t.Helper()
	addrs, err := ports.Free(t.Context(), 2)
	must(t, err)
	s := &tableSite{T: t, dsn: server.NewDatabase(t)}
	file := filepath.Join(t.TempDir(), "dsn")
	must(t, os.WriteFile(file, []byte(s.dsn), 0o600))
	s.keeper = unittables.Config{Database: sinkkinds.Database("file:" + file), Kind: sinkkinds.Postgres, From: "file:" + file}
	s.config = grid.Config{Partitions: 4, Listen: addrs[0], Gossip: addrs[1], Sinks: sinkkinds.All(""), Readers: sinkkinds.Readers()}
	s.sql(shopSchema)
	return s
}

// sql runs statements, and returns the first value of the last one's result.
func (s *tableSite) sql(statements string) (first string) {
	s.Helper()
	conn, err := pgx.Connect(s.Context(), s.dsn)
	must(s, err)
	defer conn.Close(s.Context())
	results, err := conn.PgConn().Exec(s.Context(), statements).ReadAll()
	must(s, err)
	if rows := results[len(results)-1].Rows; len(rows) > 0 {
		return string(rows[0][0])
	}
	return ""
}

// open starts a member, as with --database.
func (s *tableSite) open() *grid.Grid {
	s.Helper()
	g, err := grid.Open(s.Context(), s.config)
	must(s, err)
	s.Cleanup(func() { g.Close() })
	s.keep(g)
	return g
}

func (s *tableSite) keep(g *grid.Grid) {
	keeper := unittables.NewKeeper(g, s.keeper)
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() { keeper.Run(ctx) })
	running.Go(func() { g.Node().Monitor().Run(ctx) })
	g.Host().OnStop(func(context.Context) {
		cancel()
		running.Wait()
	})
}

func (s *tableSite) await(what string, holds func() bool) {
	s.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatalf("still not: %s", what)
		}
	}
}

func (s *tableSite) spacesOfReader(g *grid.Grid) (names []string) {
	for _, def := range g.Router().State().Spaces {
		if def.Source.Reader == "shop" {
			names = append(names, def.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (s *tableSite) misfitAlarm(g *grid.Grid) string {
	if v, err := g.Node().Monitor().View(s.Context()); err == nil {
		if i := slices.IndexFunc(v.Alarms, func(a overview.Alarm) bool { return a.Name == "table-misfit" }); i >= 0 {
			return v.Alarms[i].Says
		}
	}
	return ""
}

type tableShop struct {
	*processingunit.Unit
	products *grid.Space[product]
	orders   *grid.Space[order]
	lines    *grid.Space[line]
}

func newShop() *tableShop {
	u := processingunit.New("shop")
	return &tableShop{
		u, processingunit.Table[product](u, "products", processingunit.DatabaseOwns), processingunit.Table[order](u, "orders", processingunit.GridOwns),
		processingunit.TableWith[line](u, "lines", processingunit.GridOwns, processingunit.TableOptions{Table: "order_lines"}),
	}
}

// only returns a version of the unit with one table.
func only[T any](name string, owner processingunit.Owner) (*processingunit.Unit, *grid.Space[T]) {
	u := processingunit.New("shop")
	return u, processingunit.Table[T](u, name, owner)
}

// sell writes an order with a drawn id and its line.
func (s *tableShop) sell(ctx context.Context, buyer string, qty int) error {
	return s.Grid().Transact(ctx, func(tx *grid.Tx) error {
		o := order{Buyer: buyer}
		if err := s.orders.In(tx).Insert(&o); err != nil {
			return err
		}
		return s.lines.In(tx).Write(line{o.ID, 1, qty})
	})
}

func wantInvalid(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), text) {
			t.Errorf("want an error with %q, got: %v", text, err)
		}
	}
}

// The declarations make one reader and its sink, and the unit is deployed with its rows. It starts again and sells while the
// database is away, and the tables get those sales afterwards.
func TestAUnitSellsWithAndWithoutItsDatabase(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, shared.Settings...)
	t.Cleanup(func() { must(t, server.Close()) })
	s, ctx, u := newSite(t, server), t.Context(), newShop()
	s.config.Dir = t.TempDir()
	g := s.open()
	must(t, u.Deploy(ctx, g))
	if l, err := u.lines.Read(ctx, grid.Keys{1, 1}); err != nil || l.Qty != 2 {
		t.Fatalf("the loaded line is %+v: %v", l, err)
	}
	if _, err := u.products.Write(ctx, product{SKU: "mug"}); !errors.Is(err, grid.ErrReadOnly) {
		t.Errorf("a write to the database's table: %v", err)
	}
	if err := u.sell(ctx, "more than eight", 1); err == nil {
		t.Error("a name that its column cannot hold was accepted")
	}
	if _, err := u.lines.Write(ctx, line{Order: 99, No: 1}); !errors.Is(err, grid.ErrForeignKey) {
		t.Errorf("a line without its order: %v", err)
	}
	must(t, u.sell(ctx, "bob", 3))
	s.sql("UPDATE orders SET buyer = 'anna' WHERE id = 1")
	must(t, errors.Join(g.FlushSink(ctx, "shop"), g.WaitReader(ctx, "shop")))
	if o, err := u.orders.Read(ctx, 1); err != nil || o.Buyer != "anna" {
		t.Errorf("the order that SQL has changed is %+v: %v", o, err)
	}

	must(t, errors.Join(g.Close(), server.Stop()))
	g, u = s.open(), newShop()
	must(t, u.Deploy(ctx, g))
	must(t, u.sell(ctx, "cem", 4))
	must(t, server.Restart())
	must(t, g.FlushSink(ctx, "shop"))
	if got := s.sql("SELECT string_agg(buyer || qty, ' ' ORDER BY buyer) FROM orders JOIN order_lines ON order_id = id"); got != "anna2 bob3 cem4" {
		t.Errorf("the tables have %q", got)
	}
}

// Once the removal of its reader has begun, a running unit acknowledges no write that its tables do not get. When the unit
// has stopped, the spaces are ordinary ones.
func TestTablesRefuseWritesWithoutTheirReader(t *testing.T) {
	t.Parallel()
	s, shop, ctx := newSite(t, shared.Server(t)), newShop(), t.Context()
	g := s.open()
	must(t, shop.Deploy(ctx, g))
	s.await("the member knows the tables", func() bool { return g.Node().Monitor().Tables.Load() != nil })
	must(t, shop.sell(ctx, "bob", 1))
	removed := make(chan error, 1)
	go func() { removed <- g.RemoveReader(ctx, "shop", false) }()
	orders, err := 2, error(nil)
	for ; err == nil && len(removed) == 0; orders++ {
		err = shop.sell(ctx, "cem", 1)
	}
	if err != nil {
		orders--
	}
	must(t, <-removed)
	if got := s.sql("SELECT count(*) FROM orders"); got != strconv.Itoa(orders) {
		t.Errorf("the table has %s of %d acknowledged orders; the last sale: %v", got, orders, err)
	}
	_, errWrite := shop.orders.Write(ctx, order{ID: 7, Buyer: "dee"})
	_, errDelete := shop.orders.Delete(ctx, 1)
	for what, err := range map[string]error{"a sale": shop.sell(ctx, "dee", 1), "a write": errWrite, "a delete": errDelete} {
		if !errors.Is(err, grid.ErrReadOnly) || !strings.Contains(err.Error(), `unit "shop" declares`) {
			t.Errorf("%s: %v", what, err)
		}
	}
	_, err = shop.orders.Read(ctx, 1)
	must(t, err)
	shop.Drain()
	s.await("the space is an ordinary one", func() bool {
		_, err := shop.orders.Write(ctx, order{ID: 7, Buyer: "dee"})
		return err == nil
	})
}

// A deployment lists all problems and creates nothing. One whose database is away waits, and no space is taken for empty.
func TestADeploymentFailsOrWaits(t *testing.T) {
	t.Parallel()
	type wrongLine struct {
		Order int32  `grid:"order_id,key"`
		No    int    `grid:"line_no"`
		Count int    `grid:"count"`
		Note  string `grid:"note,optional"`
	}
	s := newSite(t, shared.Server(t))
	g := s.open()
	u, _ := only[wrongLine]("order_lines", processingunit.GridOwns)
	processingunit.Table[product](u, "articles", processingunit.DatabaseOwns)
	wantInvalid(t, u.Deploy(t.Context(), g), "wrongLine.Order: int32 does not fit", "has no column count", "has the key (order_id)", "no field for column qty", "table articles does not exist")

	u = processingunit.New("shop")
	processingunit.TableWith[order](u, "orders", processingunit.GridOwns, processingunit.TableOptions{Where: "nonsense"})
	wantInvalid(t, u.Deploy(t.Context(), g), `cannot be read with where "nonsense"`)

	must(t, os.WriteFile(strings.TrimPrefix(s.keeper.From, "file:"), []byte(shared.Server(t).DSN("absent")), 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	// A round that is still under way may have described the tables above, so this declares another.
	_, err := unittables.Join(ctx, g, unittables.Unit{Name: "shop", Tables: []unittables.Table{{Settings: unittables.Settings{Table: "products", Space: "orders"}}}}, false, func(string) { cancel() })
	if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "waits for its database") {
		t.Errorf("without the database: %v", err)
	}
	if _, err := g.Describe(t.Context(), "orders"); !errors.Is(err, grid.ErrNoSpace) {
		t.Errorf("the space of the failed deployments: %v", err)
	}
}

// A migration that a running struct no longer fits raises an alarm, until a version has declared the rename.
// The old version then fits again, so it can be rolled back to.
func TestAMigrationRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	type renamed struct {
		SKU   string          `grid:"sku,key"`
		Price decimal.Decimal `grid:"unit_price,was=price,decimal=8:2"`
	}
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	g := s.open()
	old, products := only[product]("products", processingunit.DatabaseOwns)
	must(t, old.Deploy(ctx, g))
	worker, err := grid.Dial(ctx, s.config.Listen)
	must(t, err)
	defer worker.Close()

	s.sql("ALTER TABLE products RENAME price TO unit_price")
	s.await("the alarm", func() bool {
		return strings.Contains(s.misfitAlarm(g), "product.Price: table products has no column price")
	})
	if p, err := products.Read(ctx, "tea"); err == nil && p.Price.IsZero() {
		t.Error("the price reads as zero")
	}
	must(t, g.WaitReader(ctx, "shop"))
	next, _ := only[renamed]("products", processingunit.DatabaseOwns)
	must(t, next.DeployWorkers(ctx, worker))
	s.await("the end of the alarm", func() bool { return s.misfitAlarm(g) == "" })
	next.Drain()
	old, products = only[product]("products", processingunit.DatabaseOwns)
	must(t, old.DeployWorkers(ctx, worker))
	s.await("a read after the rollback", func() bool {
		p, err := products.Read(ctx, "tea")
		if err == nil && p.Price.IsZero() {
			t.Error("the price reads as zero")
		}
		return err == nil
	})
}

// A version may add and leave out tables. One stays with the reader while any instance declares it.
func TestVersionsAlterTheReader(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.keeper.KeepUnused = time.Millisecond
	g := s.open()
	old, _ := only[product]("products", processingunit.DatabaseOwns)
	must(t, old.Deploy(ctx, g))
	worker, err := grid.Dial(ctx, s.config.Listen)
	must(t, err)
	defer worker.Close()
	next, orders := only[order]("orders", processingunit.Shared)
	must(t, next.DeployWorkers(ctx, worker))
	if o, err := orders.Read(ctx, 1); err != nil || o.Buyer != "ann" {
		t.Fatalf("the order of the new table is %+v: %v", o, err)
	}
	for range 2 { // one round notes that a table is unused, and the next releases it
		must(t, g.Host().Database.Reconcile(ctx, "shop"))
	}
	if got := s.spacesOfReader(g); !slices.Equal(got, []string{"orders", "products"}) {
		t.Errorf("while both versions run, the reader has %v", got)
	}

	other := processingunit.New("other")
	processingunit.Table[order](other, "orders", processingunit.GridOwns)
	wantInvalid(t, other.Deploy(ctx, g), "belongs to reader shop")
	other = processingunit.New("other")
	processingunit.Table[order](other, "orders", processingunit.DatabaseOwns)
	must(t, other.Deploy(ctx, g))

	old.Drain()
	s.await("the release of products", func() bool { return slices.Equal(s.spacesOfReader(g), []string{"orders"}) })
}

// The rules of a worker suffice for its tables, and it cannot make the grid load another one.
func TestAWorkerOfASecuredGrid(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	g, ca := accesstest.Open(t, s.config)
	s.keep(g)
	member, _ := only[order]("orders", processingunit.GridOwns)
	must(t, member.Deploy(ctx, g))
	deploy := func(user string, u *processingunit.Unit) error {
		rules, err := u.WorkerRules()
		must(t, err)
		worker, err := grid.DialWith(ctx, grid.Login{Token: accesstest.Add(t, g, user, strings.Join(rules, " ")), CAFile: ca}.Dial, s.config.Listen)
		must(t, err)
		t.Cleanup(func() { worker.Close() })
		return u.DeployWorkers(ctx, worker)
	}
	u, orders := only[order]("orders", processingunit.GridOwns)
	must(t, deploy("same", u))
	o := order{Buyer: "bob"}
	if _, err := orders.Insert(ctx, &o); err != nil || o.ID < 2 {
		t.Errorf("the worker's order is %+v: %v", o, err)
	}
	wantInvalid(t, deploy("more", newShop().Unit), "no member has declared table products", "--members-first")
}

// In gridtest a table is an ordinary space with drawn ids, on members and workers. A member without that setting refuses it.
func TestWithoutADatabase(t *testing.T) {
	t.Parallel()
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit { return newShop().Unit })
		ctx, u := t.Context(), newShop()
		must(t, u.DeployWorkers(ctx, c.Dial()))
		must(t, errors.Join(u.sell(ctx, "ann", 1), u.sell(ctx, "bob", 1)))
		if n, err := u.lines.Count(ctx, nil); n != 2 || err != nil {
			t.Errorf("%d lines: %v", n, err)
		}
		c.Member(0).Host().Database.None = false
		wantInvalid(t, newShop().Deploy(ctx, c.Member(0)), "--database env:NAME")
	})
}
