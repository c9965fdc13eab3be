package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	catalogueRows   = 24
	catalogueSchema = `
CREATE TABLE articles (id bigint PRIMARY KEY, code text NOT NULL UNIQUE, cents int NOT NULL);
CREATE TABLE sales (id text PRIMARY KEY, article bigint REFERENCES articles, code text REFERENCES articles (code));
INSERT INTO articles SELECT n, 'c' || n, 100 * n FROM generate_series(1, 24) n`
)

type article struct {
	ID    int64  `grid:"id,key"`
	Code  string `grid:"code"`
	Cents int    `grid:"cents"`
}

type articleSale struct {
	ID      string  `grid:"id,key"`
	Article *int64  `grid:"article"`
	Code    *string `grid:"code"`
}

// basketLine is in the partition of its buyer, and refers to an article anywhere.
type basketLine struct {
	ID      string `grid:"id,key"`
	Buyer   string `grid:"buyer,routing"`
	Article int64  `grid:"article,references=articles"`
}

type articlePayment struct {
	Sale string `grid:"sale,key"`
}

// catalogueShop is a unit whose catalogue may have local reads.
type catalogueShop struct {
	*processingunit.Unit
	articles *grid.Space[article]
	sales    *grid.Space[articleSale]
	baskets  *grid.Space[basketLine]
	payments *grid.Space[articlePayment]
}

func newCatalogueShop(local bool, paid *sync.Map) *catalogueShop {
	u := processingunit.New("shop")
	s := &catalogueShop{
		u, processingunit.TableWith[article](u, "articles", processingunit.DatabaseOwns, processingunit.TableOptions{LocalReads: local}),
		processingunit.Table[articleSale](u, "sales", processingunit.GridOwns),
		processingunit.Space[basketLine](u, "baskets"), processingunit.Space[articlePayment](u, "payments"),
	}
	processingunit.Method[basketLine, int]{Unit: "shop", Name: "add"}.Handle(u, func(_ context.Context, tx *grid.Tx, l basketLine) (int, error) {
		return s.addToBasket(tx, l)
	})
	processingunit.Claim(u, s.payments, func(_ context.Context, job *processingunit.Job[articlePayment]) error {
		paid.Store(job.Value.Sale, true)
		return nil
	}, processingunit.WorkOptions{})
	return s
}

// addToBasket reads the catalogue in every way, and refers to another article than the one whose price it returns.
func (s *catalogueShop) addToBasket(tx *grid.Tx, l basketLine) (cents int, _ error) {
	a, err := s.articles.In(tx).Read(l.Article)
	if err != nil {
		return 0, err
	}
	first, errFirst := s.articles.In(tx).First(grid.Template{"code": a.Code})
	all, errAll := s.articles.In(tx).Query(grid.Template{"code": a.Code})
	top, errTop := s.articles.In(tx).QueryWith(grid.Where("id <= ?", a.ID), grid.QueryOptions{OrderBy: "-id", Limit: 1})
	if err := errors.Join(errFirst, errAll, errTop); err != nil || first != a || len(all) != 1 || len(top) != 1 || top[0] != a {
		return 0, errors.Join(err, fmt.Errorf("the searches for %v have found %v, %v and %v", a, first, all, top))
	}
	l.Article = l.Article%catalogueRows + 1
	return a.Cents, s.baskets.In(tx).Write(l)
}

// runsBeside runs f in a transaction of the unit's process, lets SQL change all articles before its first commit, and
// returns the number of runs.
func (s *catalogueShop) runsBeside(site *tableSite, f func(tx *grid.Tx) error) (runs int) {
	site.Helper()
	must(site, s.Grid().Transact(site.Context(), func(tx *grid.Tx) error {
		err := errors.Join(f(tx), tx.CheckConstraints())
		if runs++; runs == 1 {
			cents := site.sql("UPDATE articles SET cents = cents + 1; SELECT sum(cents) FROM articles")
			site.await("the space has the new prices", func() bool { return s.sumOfPrices(site) == cents })
		}
		return err
	}))
	return runs
}

func (s *catalogueShop) sumOfPrices(site *tableSite) string {
	sum := 0
	for a, err := range s.articles.Query(site.Context(), nil) {
		must(site, err)
		sum += a.Cents
	}
	return fmt.Sprint(sum)
}

// twoPhaseCalls adds each article to a basket, and returns how many of those commits have prepared a part.
func twoPhaseCalls(t *testing.T, g *grid.Grid, buyer string) (prepared int) {
	t.Helper()
	for id := int64(1); id <= catalogueRows; id++ {
		request, err := grid.Marshal(basketLine{ID: fmt.Sprint(id), Buyer: buyer, Article: id})
		must(t, err)
		reply, err := engine.Router(g).Invoke(t.Context(), "shop", "add", space.PartitionOf([]byte(buyer), g.Partitions()), []byte(buyer), request)
		must(t, errors.Join(err, reply.Err()))
		var cents int
		if err := grid.Unmarshal(reply.Results[len(reply.Results)-1].Entries[0].Value, &cents); err != nil || cents/100 != int(id) {
			t.Fatalf("article %d costs %d: %v", id, cents, err)
		}
		// The second result of a commit across groups counts its prepared partitions. A call that runs in Transact has one result.
		if len(reply.Results) == 1 || reply.Results[1].Count > 0 {
			prepared++
		}
	}
	return prepared
}

// deployOnGroups starts three groups in front of the catalogue, and returns a function that deploys a version on all members.
func deployOnGroups(s *tableSite, paid *sync.Map) (*gridtest.Cluster, func(local bool)) {
	s.sql(catalogueSchema)
	c := gridtest.New(s.T, 3, groupstest.PerMember, func(c *grid.Config) { c.Sinks, c.Readers = s.config.Sinks, s.config.Readers })
	var running [3]*catalogueShop
	for i := range running {
		c.Member(i).Host().Database.None = false
		s.keep(c.Member(i))
	}
	return c, func(local bool) {
		for i, old := range running {
			if old != nil {
				old.Drain()
			}
			running[i] = newCatalogueShop(local, paid)
			must(s, running[i].Deploy(s.Context(), c.Member(i)))
		}
	}
}

// With LocalReads, a method that reads a catalogue and refers to it commits in one phase, in a grid of three groups. A version
// without the option validates those reads, also after a rollback.
func TestLocalReadsAddNoGroup(t *testing.T) {
	t.Parallel()
	s := newSite(t, shared.Server(t))
	c, deploy := deployOnGroups(s, new(sync.Map))
	g := c.Dial()
	for version, local := range []bool{false, true, false} {
		deploy(local)
		if !local {
			if n := twoPhaseCalls(t, g, fmt.Sprint("buyer", version)); n != catalogueRows {
				t.Errorf("version %d: %d of %d validated calls have used two phases", version, n, catalogueRows)
			}
			continue
		}
		// A stalled machine makes views too old.
		s.await("all calls commit in one phase", func() bool { return twoPhaseCalls(t, g, "ann") == 0 })
	}
}

// A worker reads its own view, also for foreign keys, and validates a miss. What the view lets pass and the database
// refuses is not paid for.
func TestLocalReadsOnAWorker(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	var paid sync.Map
	c, deploy := deployOnGroups(s, &paid)
	deploy(true)
	w := newCatalogueShop(true, &paid)
	must(t, w.DeployWorkers(ctx, c.Dial()))
	tries := 0
	s.await("a run that no change of the catalogue repeats", func() bool {
		tries++ // only a new sale has its foreign keys checked
		return w.runsBeside(s, func(tx *grid.Tx) error {
			_, err := w.articles.In(tx).Read(1)
			return errors.Join(err, w.sales.In(tx).Write(articleSale{fmt.Sprint(tries), new(int64(2)), new("c3")}))
		}) == 1
	})
	for _, sale := range []articleSale{{"by key", new(int64(99)), nil}, {"by code", nil, new("c99")}} {
		if _, err := w.sales.Write(ctx, sale); !errors.Is(err, grid.ErrForeignKey) {
			t.Errorf("a sale without its article, %s: %v", sale.ID, err)
		}
	}

	exists := func(id int) bool {
		_, err := w.articles.Read(ctx, id)
		return err == nil
	}
	var missed article
	must(t, w.Grid().Transact(ctx, func(tx *grid.Tx) (err error) {
		if missed, err = w.articles.In(tx).Read(50); errors.Is(err, grid.ErrNotFound) {
			s.sql("INSERT INTO articles VALUES (50, 'c50', 5000) ON CONFLICT DO NOTHING")
			s.await("the new article", func() bool { return exists(50) })
		}
		return err
	}))
	if missed.Cents != 5000 {
		t.Errorf("after a miss the transaction has read %+v", missed)
	}

	sell := func(tx *grid.Tx, id string, article int64) error {
		return errors.Join(w.sales.In(tx).Write(articleSale{id, &article, nil}), w.payments.In(tx).WriteAfterStored(articlePayment{id}))
	}
	gone := 10
	s.await("the sale of an article that SQL deletes meanwhile", func() bool {
		gone++
		err := w.Grid().Transact(ctx, func(tx *grid.Tx) error {
			_, err := w.articles.In(tx).Read(gone)
			s.sql(fmt.Sprint("DELETE FROM articles WHERE id = ", gone))
			s.await("the article has gone", func() bool { return !exists(gone) })
			return errors.Join(err, sell(tx, "refused", int64(gone)))
		})
		return err == nil
	})
	must(t, w.Grid().Transact(ctx, func(tx *grid.Tx) error { return sell(tx, "stored", 1) }))
	s.await("the payment of the later sale", func() bool { _, ok := paid.Load("stored"); return ok })
	if _, charged := paid.Load("refused"); charged || s.sql("SELECT count(*) FROM spacegrid.dead_letter") == "0" {
		t.Errorf("the refused sale is charged (%t), or has no dead letter", charged)
	}
}

// The rules of a worker cover its view. A user who may not read the table gets nothing from a member's.
func TestLocalReadsInASecuredGrid(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(catalogueSchema)
	g, ca := accesstest.Open(t, s.config)
	s.keep(g)
	member, w := newCatalogueShop(true, new(sync.Map)), newCatalogueShop(true, new(sync.Map))
	must(t, member.Deploy(ctx, g))
	rules, err := w.WorkerRules()
	must(t, err)
	worker, err := grid.DialWith(ctx, grid.Login{Token: accesstest.Add(t, g, "worker", strings.Join(rules, " ")), CAFile: ca}.Dial, s.config.Listen)
	must(t, err)
	t.Cleanup(func() { worker.Close() })
	must(t, w.DeployWorkers(ctx, worker))
	read := func(tx *grid.Tx) error {
		_, err := w.articles.In(tx).Read(1)
		return err
	}
	s.await("a read that is not validated", func() bool { return w.runsBeside(s, read) == 1 })

	who, err := engine.Gate(g).Login(ctx, "", accesstest.Add(t, g, "some", "read:articles:2*"), access.Origin{})
	must(t, err)
	err = g.Transact(access.With(ctx, who), func(tx *grid.Tx) error {
		_, err := member.articles.In(tx).Read(1)
		return err
	})
	if !errors.Is(err, grid.ErrDenied) {
		t.Errorf("a user with a right to some keys: %v", err)
	}
}

// Only a whole table that the database owns can have local reads.
func TestLocalReadsAreChecked(t *testing.T) {
	t.Parallel()
	s := newSite(t, shared.Server(t))
	g := s.open()
	for _, setting := range []string{"owner: grid", "load: on-miss"} {
		config := fmt.Sprintf("{dsn: %q, tables: [{table: products, local_reads: true, %s}]}", s.keeper.From, setting)
		wantInvalid(t, g.AddReader(t.Context(), "shop", s.keeper.Kind, config), "local_reads needs owner: database and load: all")
	}
	for owner, onMiss := range map[processingunit.Owner]bool{processingunit.Shared: false, processingunit.DatabaseOwns: true} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, "LocalReads needs") {
					t.Errorf("owner %d: %s", owner, got)
				}
			}()
			onlyWith[product]("products", owner, processingunit.TableOptions{LocalReads: true, OnMiss: onMiss})
		}()
	}
}
