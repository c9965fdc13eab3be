package decimals

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

var (
	draws = flag.Int("decimals.draws", 400, "how many to draw of each: values, additions, filters, orders and sums")
	seed  = flag.Uint64("decimals.seed", 1, "the seed of the draws")
)

// rows is the size of a round's table, and its number of additions and of queries.
const rows = 50

type row struct {
	ID int    `grid:"id,key"`
	N  int    `grid:"n"`
	X  string `grid:"x"`
}

// round is one table, in PostgreSQL and in a space with indexes and one without.
type round struct {
	*testing.T
	drawer
	db     *pgx.Conn
	spaces []*grid.Space[row]

	refused, matched int
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Stored values, additions with bounds, filters, orders, cursors and aggregates equal PostgreSQL's to the digit.
func TestEqualToPostgreSQL(t *testing.T) {
	server := postgrestest.Start(t)
	defer func() { must(t, server.Close()) }()
	db, err := server.Connect(t.Context(), "postgres")
	must(t, err)
	defer func() { must(t, db.Close(t.Context())) }()
	g := gridtest.New(t, 1, func(c *grid.Config) { c.Partitions = 2 }).Member(0)
	r := round{T: t, db: db}
	for i := range *draws / rows {
		r.drawer = drawer{Rand: rand.New(rand.NewPCG(*seed, uint64(i))), column: columns[i%len(columns)], special: i%4 == 3}
		r.create(g)
		r.write()
		if !r.special {
			r.add()
		}
		r.compareRows()
		for range rows {
			r.query()
		}
		for _, s := range r.spaces {
			must(t, g.DropSpace(t.Context(), s.Definition().Name))
		}
	}
	if t.Logf("%d draws: %d additions were refused by both, and the queries matched %d rows", *draws, r.refused, r.matched); r.refused == 0 || r.matched == 0 {
		t.Error("the draws have missed a case")
	}
}

func (r *round) create(g *grid.Grid) {
	modifier := ""
	if r.precision > 0 {
		modifier = fmt.Sprintf("(%d,%d)", r.precision, r.scale)
	}
	_, err := r.db.Exec(r.Context(), "DROP TABLE IF EXISTS t; CREATE TEMP TABLE t (id int, n int, x numeric"+modifier+")")
	must(r.T, err)
	r.spaces = nil
	indexes := []space.Index{{Name: "x", Fields: []string{"x"}}, {Name: "by-x", Fields: []string{"x"}, Ordered: true}, {Name: "n-x", Fields: []string{"n", "x"}, Ordered: true}}
	for i, name := range []string{"plain", "indexed"} {
		_, err := g.CreateSpace(r.Context(), space.Definition{
			Name: name, Shape: space.ShapeFields, Key: "id", Indexes: indexes[:i*len(indexes)],
			Fields: []space.Field{{Path: "x", Type: predicate.Decimal, Precision: uint8(r.precision), Scale: uint8(r.scale)}},
		})
		must(r.T, err)
		s, err := grid.OpenSpace[row](r.Context(), g, name)
		must(r.T, err)
		r.spaces = append(r.spaces, s)
	}
}

func (r *round) write() {
	var values []string
	for id := range rows {
		x := row{ID: id, N: r.IntN(3), X: r.value()}
		values = append(values, fmt.Sprintf("(%d, %d, '%s')", x.ID, x.N, x.X))
		for _, s := range r.spaces {
			_, err := s.Write(r.Context(), x)
			must(r.T, err)
		}
	}
	_, err := r.db.Exec(r.Context(), "INSERT INTO t VALUES "+strings.Join(values, ", "))
	must(r.T, err)
}

// add makes additions, of which both systems must refuse the same.
func (r *round) add() {
	for range rows {
		id, amount, sql := r.IntN(rows), r.number(), ""
		addition := grid.AddDecimal("x", amount)
		if bound := r.number(); r.IntN(2) == 0 {
			addition, sql = addition.Min(bound), fmt.Sprintf(" AND x + %s >= %s", amount, bound)
		}
		done, err := r.db.Exec(r.Context(), fmt.Sprintf("UPDATE t SET x = x + %s WHERE id = %d%s", amount, id, sql))
		if err != nil && !strings.Contains(err.Error(), "numeric field overflow") {
			r.Fatal(err)
		}
		var want error
		if done.RowsAffected() == 0 {
			want, r.refused = grid.ErrRange, r.refused+1
		}
		for _, s := range r.spaces {
			if _, err := s.Change(r.Context(), id, addition); !errors.Is(err, want) {
				r.Fatalf("%v: adding %s to row %d%s: %v, want %v", r.column, amount, id, sql, err, want)
			}
		}
	}
}

func (r *round) compareRows() {
	var want []string
	must(r.T, r.db.QueryRow(r.Context(), "SELECT array_agg(x::text ORDER BY id) FROM t").Scan(&want))
	for id, x := range want {
		for _, s := range r.spaces {
			if got, err := s.Read(r.Context(), id); err != nil || got.X != x {
				r.Fatalf("%v: row %d is %s, %v; want %s", r.column, id, got.X, err, x)
			}
		}
	}
	r.seen = want
}

// query compares the matches of a condition, their order over several pages, and their aggregates. Equal
// numbers may differ in their trailing zeros, and neither system says which of them comes first.
func (r *round) query() {
	condition, descending := r.condition(), r.IntN(2)
	aggregates := []grid.Aggregation{grid.Count(), grid.Distinct("x"), grid.Min("x"), grid.Max("x"), grid.Sum("x"), grid.Avg("x")}
	if r.special {
		aggregates = aggregates[:4]
	}
	var ids []int
	var order, results []string
	must(r.T, r.db.QueryRow(r.Context(), fmt.Sprintf(`SELECT array_agg(id ORDER BY id), array_agg(trim_scale(x)::text ORDER BY x %s),
		array_replace(ARRAY[count(*), count(DISTINCT x), trim_scale(min(x)), trim_scale(max(x)), sum(x), avg(x)]::text[], NULL, '<nil>')
		FROM t WHERE %s`, []string{"", "DESC"}[descending], condition), pgx.QueryExecModeSimpleProtocol).Scan(&ids, &order, &results))
	r.matched += len(ids)
	for _, s := range r.spaces {
		gotIDs, gotOrder := r.pages(s, condition, []string{"x", "-x"}[descending])
		answer, err := s.Aggregate(r.Context(), grid.Where(condition), aggregates...)
		must(r.T, err)
		var got []string
		for _, v := range answer.Rows[0].Values {
			got = append(got, fmt.Sprint(v))
		}
		got[2], got[3] = trimScale(got[2]), trimScale(got[3])
		if !slices.Equal(gotIDs, ids) || !slices.Equal(gotOrder, order) || !slices.Equal(got, results[:len(got)]) {
			r.Fatalf("%v, %s, where %s:\ngot  %v %v %v\nwant %v %v %v", r.column, s.Definition().Name, strconv.Quote(condition), gotIDs, gotOrder, got, ids, order, results)
		}
	}
}

func (r *round) pages(s *grid.Space[row], condition, orderBy string) (ids []int, order []string) {
	o := grid.QueryOptions{OrderBy: orderBy, Limit: rows / 3}
	for more := true; more && len(ids) <= rows; more = o.After != "" {
		page, err := s.QueryPage(r.Context(), grid.Where(condition), o)
		must(r.T, err)
		for _, x := range page.Values {
			ids, order = append(ids, x.ID), append(order, trimScale(x.X))
		}
		o.After = page.Next
	}
	slices.Sort(ids)
	return ids, order
}

func trimScale(text string) string {
	if !strings.Contains(text, ".") {
		return text
	}
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
}
