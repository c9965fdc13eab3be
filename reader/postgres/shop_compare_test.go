package postgres_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// comparedColumn is a column with a few rows, followed by nulls. Its spellings are constants that mean the same in SQL and
// in a filter, apart from the prefixes ts and x and the brackets of a list.
type comparedColumn struct {
	typ, rows, spellings string
	// conditions must agree too. @ is the column, and the SQL follows ~ if it differs.
	conditions string
	// refuses has the operations, and refused the conditions, for which the grid must name the type, or named.
	refuses, refused, named string
	// indexed columns are also in a second table, with an index each.
	indexed bool
	// byBytes columns have a collation. They agree with COLLATE "C", and their orders have a warning.
	byBytes bool
}

const (
	refusesAll   = "= <> < <= > >= order min max distinct group"
	refusesOrder = "< <= > >= order min max group"
	comparedRows = 14
)

var comparedColumns = []comparedColumn{
	{typ: "boolean", rows: "true; false", spellings: "true; false", indexed: true},
	{
		typ: "bigint", rows: "10; 9; -1; 3; 1; 9", spellings: "9; 10.0", indexed: true,
		conditions: "@ * 0.1 = 0.3; @ / 2 = 4; @ / 2 > 4.2; @ / 2.0 = 4.5; @ < 1.00000000000000000001; @ is null", refused: "@ / 2 * 0.1 = 0.4", named: "integer",
	},
	{typ: "numeric(6,0)", rows: "10; 'NaN'; 9; -1", spellings: "9; 10.0", conditions: "@ / 2 = 4.5; @ in (9, 10); @ > 9.5", indexed: true},
	{typ: "numeric(6,2)", rows: "10; 9.5; 'NaN'", spellings: "9.50; '9.5'; 1e1; 'NaN'", conditions: "@ * 2 > 19; id < @ + 1; @ * 2 in (19, 1)", indexed: true},
	{typ: "numeric", rows: "'-Infinity'; 1.50; 'NaN'; 'Infinity'; 1.5; '-0'", spellings: "1.5; 0; 'NaN'; 'Infinity'", conditions: "-@ < 0; @ * 0 = 0; @ + 1 is null"},
	{
		typ: "double precision", rows: "10; 'NaN'; '-0'; 9.5; '-Infinity'; 0; 'Infinity'; -1; 0.1; 9007199254740992; 1e19", indexed: true,
		spellings:  "9.5; 10; 0; 0.1; '-0'; 'NaN'; 'Infinity'; '-Infinity'; 9007199254740993",
		conditions: "@ in (0, 'NaN'); @ between -1 and 1; @ + 1 > 0; @ / 4 = 2.5; @ * 0 = 0; @ - @ > 1; -@ < 0; @ > id; @ * 2 is null",
	},
	{
		typ: "real", rows: "0.1; 0.5; 'NaN'; '-0'; 0; 0.7; 16777216; 'Infinity'; 7.038531e-26; 3.4028235e38", indexed: true,
		spellings:  "0.1; '0.1'; 0.5; 0.7; 0; 16777217; 'NaN'; '7.038531e-26'; 7.038531e-26; 0.10000000149011612; 1e39; '3.4028235e38'",
		conditions: "@ in (0.1, 0.7); @ < id", refused: "@ * 2 > 1",
	},
	{
		typ: `text COLLATE "C"`, rows: "'a'; 'B'; 'é'; 'É'; 'ſ'; ''", spellings: "'a'; 'a '; 'A'", indexed: true,
		conditions: "@ ilike 'b'; @ ilike 'é'; @ ilike 'S%'; @ like '_'; @ like 'a'",
	},
	{typ: "text COLLATE english", rows: casedRows, spellings: "'a'", conditions: ilikeUnder("english"), refused: "@ ilike 'ａ'", named: "text", byBytes: true},
	{typ: "text COLLATE simple", rows: casedRows, spellings: "'a'", conditions: ilikeUnder("simple"), refused: "@ ilike 'ა%'", named: "text", byBytes: true},
	{typ: "text COLLATE turkish", rows: casedRows, spellings: "'a'", conditions: "@ like 'I'", refused: "@ ilike 'i'", named: "text", byBytes: true},
	{typ: "word", rows: "'a'; 'B'", spellings: "'a'", byBytes: true},
	{typ: "text COLLATE caseless", rows: "'a'; 'A'", spellings: "'a'", refuses: refusesAll, refused: "@ like 'a%'", named: "text with a nondeterministic"},
	{
		typ: `character(3) COLLATE "C"`, rows: "'R'; 'R a'; 'Q'; 'aR'; ''", spellings: "'R'; 'R '; 'R      '", named: "char",
		conditions: "@ like 'R%'; @ like '%R%'; @ like '_R%'; @ like 'R a%'; @ ilike '%r%'; @ like '%'",
		refused:    "@ like 'R'; @ like 'R  '; @ like 'R %'; @ like '%R'; @ like 'R__'; @ like 'R_%'; @ ilike 'r'",
	},
	{typ: "bytea", rows: `'\x00'; '\xff'; '\x0001'; '\xc3a9'`, spellings: "x'ff'; x'0001'", refused: "@ like '_'"},
	{
		typ: "timestamptz", indexed: true, spellings: "ts '2026-03-05T11:00:00+01:00'; ts '0001-01-01T00:00:00Z'; ts '9999-12-31T23:59:59Z'",
		rows: "'2026-03-05 10:00Z'; '1999-01-01Z'; 'infinity'; '0044-03-15Z BC'; '10000-01-01Z'; '-infinity'; '0001-02-29Z BC'; '294276-01-01Z'; '4713-01-01Z BC'",
	},
	{
		typ: "timestamp(0)", rows: "'2026-03-05 10:00'; '2026-03-05 10:00:01'; '2026-03-05 BC'; '20000-01-01'",
		spellings: "ts '2026-03-05T10:00:00Z'; ts '2026-03-05T10:00:00.4Z'",
	},
	{
		typ: "date", indexed: true, conditions: "@ in ('2026-3-5', '0044-03-15 BC')",
		rows: "'2026-03-05'; '2026-10-01'; 'infinity'; '-infinity'; '0044-03-15 BC'; '0044-04-15 BC'; '4000-01-01 BC'; '10000-01-01'; '200000-01-01'; '30000-01-01'",
		spellings: "'2026-03-05'; '2026-3-5'; '20260305'; ' 2026/10/1 '; 'Infinity'; '2026-03-05T00:00:00+02:00'; ts '2026-03-05T00:00:00Z'; " +
			"ts '2026-03-05T00:00:01Z'; ts '2026-03-05T00:30:00+01:00'; '0044-03-15 BC'; '30000-01-01'",
	},
	{typ: "time", rows: "'09:00'; '21:00:00.5'; '24:00'; '21:00:00.45'", spellings: "'9:00'; '09:00:00.000'; '9:00:00.50 PM'; '12:00 am'; '24:00'"},
	{typ: "time(0)", rows: "'09:00'; '09:00:01'", spellings: "'9:0'; '09:00:00.4'"},
	{
		typ: "uuid", rows: "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'; 'b0000000-0000-0000-0000-000000000000'; '10000000-0000-0000-0000-000000000000'",
		spellings: "'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'; '{a0eebc999c0b4ef8bb6d6bb9bd380a11}'; 'a0ee-bc99-9c0b-4ef8-bb6d-6bb9-bd38-0a11'", indexed: true,
	},
	{typ: "size", rows: `'medium'; 'high'; 'low'; 'a|b\'`, spellings: `'low'; 'medium'; 'high'; 'a|b\'`, indexed: true},
	{typ: "birthday", rows: "'2026-03-05'; '2026-10-01'; '2027-01-01 BC'", spellings: "'2026-3-5'"},
	{typ: "country", rows: "'c 9'; 'c 10'", spellings: "'c 9'"},
	{typ: "jsonb", rows: `'true'; '{"a": 1}'; '{"a": 1.0}'; 'null'`, spellings: `'true'`, conditions: `@ = {a: 1} ~ @ = '{"a": 1}'; @ is null`, refuses: refusesAll},
	{
		typ: "integer[]", rows: "'{1,2}'; '{1,NULL}'; '{10}'; '[0:1]={1,2}'; '{{3,4},{2,5}}'; '[2:3][1:1]={{NULL},{7}}'; '{}'", spellings: "[1,2]; [10]",
		conditions: "@ contains 2 ~ @ @> '{2}'; @ contains 7 ~ @ @> '{7}'; any(@, _ > 4) ~ " + someElement + "e > 4) END", refuses: refusesOrder, named: "number[]",
	},
	{
		typ: "real[]", rows: "'{0.1,NaN}'; '{-0}'; '[0:0]={0.5}'; '{0}'", spellings: "[0]", refuses: refusesAll,
		conditions: "@ contains 0 ~ 0 = ANY (@); @ contains 0.1 ~ 0.1 = ANY (@); @ contains 0.5 ~ 0.5 = ANY (@); any(@, _ > 0.1) ~ 0.1 < ANY (@)",
	},
	{
		typ: "text[]", rows: `'{a}'; '[0:1]={"b,}",NULL}'; '[0:0]={"NULL"}'`, spellings: "['a']", refuses: refusesOrder, named: "string[]",
		conditions: `@ contains 'b,}' ~ @ @> '{"b,}"}'; @ contains 'NULL' ~ @ @> '{"NULL"}'`,
	},
	{typ: "character(3)[]", rows: "'{a}'; '[0:0]={b}'", spellings: "['a ']", conditions: "@ contains 'b' ~ 'b' = ANY (@)", refuses: refusesOrder, named: "char[]"},
	{typ: "boolean[]", rows: "'{f}'; '[0:0]={t}'", spellings: "[false]", conditions: "@ contains true ~ true = ANY (@)", refuses: refusesOrder, named: "bool[]"},
	{typ: "bytea[]", rows: `'{a}'; '[0:0]={b}'`, spellings: "", conditions: "@ contains x'62' ~ 'b' = ANY (@)", refuses: refusesOrder, named: "bytes[]"},
	{
		typ: "timestamptz[]", rows: "'{10000-01-01}'; '[0:0]={2026-01-01}'; '{-infinity}'", refuses: refusesOrder, named: "time[]",
		conditions: "any(@, _ > ts '2025-01-01T00:00:00Z') ~ '2025-01-01' < ANY (@)",
	},
	{
		typ: "date[]", rows: "'{2026-03-05}'; '{}'; '[5:5]={2026-03-05}'; '{10000-01-01}'", spellings: "['2026-3-5']", refuses: refusesOrder,
		conditions: "@ contains '2026-3-5' ~ '2026-3-5' = ANY (@); any(@, _ > '2026-01-01') ~ '2026-01-01' < ANY (@)",
	},
	{typ: "numeric[]", rows: "'{1.50}'; '{2}'", spellings: "[1.5]", refuses: refusesAll},
	{typ: "interval", rows: "'1 day'; '24 hours'; '2 hours'", spellings: "'P1D'", refuses: refusesAll},
	{typ: "time with time zone", rows: "'09:00+01'; '08:30+00'", spellings: "'9:00+01'", refuses: refusesAll},
	{typ: "citext", rows: "'Ann'; 'ann'; 'É'", spellings: "'ann'; 'A_n'; 'é'", refuses: refusesOrder + " distinct", conditions: "@ in ('ANN', 'É'); @ ilike 'a%'; @ ilike 'é'", refused: "@ like 'a%'; @ like '%N'"},
	{typ: "inet", rows: "'10.0.0.1'; '9.0.0.1'", spellings: "'10.0.0.1/32'", refuses: refusesAll},
	{typ: "macaddr", rows: "'08:00:2b:01:02:03'", spellings: "'08002B010203'", refuses: refusesAll},
	{typ: "bit varying", rows: "'101'; '11'", spellings: "'x5'", refuses: refusesAll},
	{typ: "money", rows: "9.5; 1200", spellings: "'9.5'", refuses: refusesAll},
	{typ: "int4range", rows: "'[1,4]'; '[10,11]'", spellings: "'[1,4]'", refuses: refusesAll},
	{typ: "json", rows: "'1'; '2'", spellings: "'1'", refuses: refusesAll},
	{typ: "xml", rows: "'<a/>'", spellings: "'<a/>'", refuses: refusesAll},
	{typ: "point", rows: "'(1,2)'", spellings: "'(1,2)'", refuses: refusesAll},
}

// casedRows has the letters whose lower case depends on the collation, or is not that of their capital.
const casedRows = "'a'; 'É'; 'I'; 'İ'; 'ı'; 'ſ'; '\u212a'; 'ΟΔΟΣ'; 'οδοσ'; 'οδος'; 'Σ'; 'ΑΣ.Α'; 'Ａ'"

func ilikeUnder(collation string) string {
	conditions := []string{"@ like 'a%'"}
	for pattern := range strings.FieldsSeq("é i I İ ı i% _ s k ΟΔΟΣ οδοσ %ς %σ% %Σ 中%") {
		conditions = append(conditions, fmt.Sprintf("@ ilike '%s' ~ @ COLLATE %s ilike '%[1]s'", pattern, collation))
	}
	return strings.Join(conditions, "; ")
}

// someElement begins the SQL for an any, which passes over elements that are null.
const someElement = "CASE WHEN @ IS NOT NULL THEN EXISTS (SELECT FROM unnest(@) e WHERE "

const comparedTypes = `CREATE EXTENSION citext; CREATE TYPE size AS ENUM ('low', 'a|b\', 'medium', 'high'); CREATE DOMAIN birthday AS date;
	CREATE COLLATION english (provider = icu, locale = 'en'); CREATE DOMAIN word AS text COLLATE english;
	CREATE COLLATION turkish (provider = icu, locale = 'tr'); CREATE COLLATION simple (provider = libc, locale = 'C.UTF-8');
	CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
	DO $$ BEGIN EXECUTE 'CREATE TYPE country AS ENUM (' || (SELECT string_agg(quote_literal('c ' || n), ',') FROM generate_series(1, 900) n) || ')'; END $$;`

func comparedSchema() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s CREATE TABLE typed (id int PRIMARY KEY); INSERT INTO typed SELECT generate_series(1, %d);", comparedTypes, comparedRows)
	indexed := []string{"id"}
	for i, c := range comparedColumns {
		fmt.Fprintf(&b, "ALTER TABLE typed ADD c%d %s;", i, c.typ)
		for n, value := range strings.Split(c.rows, "; ") {
			fmt.Fprintf(&b, "UPDATE typed SET c%d = %s WHERE id = %d;", i, value, n+1)
		}
		if c.indexed {
			indexed = append(indexed, fmt.Sprint("c", i))
		}
	}
	fmt.Fprintf(&b, "CREATE TABLE indexed AS SELECT %s FROM typed; ALTER TABLE indexed ADD PRIMARY KEY (id);", strings.Join(indexed, ", "))
	for _, name := range indexed[1:] {
		fmt.Fprintf(&b, "CREATE INDEX ON indexed (%s);", name)
	}
	return b.String()
}

// Filters, orders and extremes agree with PostgreSQL, or are refused with the name of the type.
func TestTypesCompareAsInSQL(t *testing.T) {
	t.Parallel()
	s := newShop(t, "SET timezone = UTC;"+comparedSchema())
	s.read("{table: typed}, {table: indexed}")
	conn, err := pgx.Connect(s.Context(), s.dsn)
	s.must(err)
	defer conn.Close(s.Context())
	_, err = conn.Exec(s.Context(), "SET timezone = UTC")
	s.must(err)
	for i, c := range comparedColumns {
		o := typeOracle{shop: s, conn: conn, comparedColumn: c, space: "typed", name: fmt.Sprint("c", i)}
		if o.collation(); c.byBytes {
			o.query(`CREATE TEMPORARY TABLE typed AS SELECT id, @ COLLATE "C" AS @ FROM typed`) // it hides the real one
		}
		o.filters()
		o.orders()
		o.aggregates()
		o.space = "indexed"
		if c.indexed {
			o.filters()
			o.orders()
		}
		if c.byBytes {
			o.query("DROP TABLE pg_temp.typed")
		}
	}
}

// typeOracle compares the answers about one column.
type typeOracle struct {
	*shop
	comparedColumn
	conn        *pgx.Conn
	space, name string
	sqlName     string   // of the column, if that is not name
	ranks       []string // each is a key and its rank
}

// collation requires a warning for the orders and ranges of a column with a collation, and for nothing else.
func (o *typeOracle) collation() {
	o.Helper()
	warns := func(f grid.Filter, sorted ...string) bool {
		return strings.Contains(o.g.QueryWarning(o.Context(), o.space, f, sorted...), "collation")
	}
	if order := warns(nil, "-"+o.name); order != o.byBytes || o.byBytes && (!warns(grid.Where(o.name+" > 'a'")) || warns(grid.Where(o.name+" = 'a'"))) {
		o.Errorf("%s: the warning of an order is %v, or that of a filter is wrong", o.typ, order)
	}
}

// withColumn puts a column's name in place of each @ that is not in the operator @>.
func withColumn(text, name string) string {
	return strings.NewReplacer("@>", "@>", "@", name).Replace(text)
}

func (o *typeOracle) query(query string) []string {
	o.Helper()
	rows, _ := o.conn.Query(o.Context(), withColumn(query, cmp.Or(o.sqlName, o.name)), pgx.QueryExecModeSimpleProtocol)
	answer, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		o.Fatalf("%s: %s: %v", o.typ, query, err)
	}
	return answer
}

// judge requires a refusal that names the type, or the answer of a query. For an order, got has keys and the query their ranks.
func (o *typeOracle) judge(what string, got []string, err error, query string) {
	o.Helper()
	if what == "refused" || slices.Contains(strings.Fields(o.refuses), what) {
		if !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "of type "+cmp.Or(o.named, o.typ)) && !strings.Contains(err.Error(), "a list has no order") {
			o.Errorf("%s: %s: got %v, %v; want a refusal that names the type", o.typ, query, got, err)
		}
		return
	}
	if what == "order" || what == "group" || what == "min" || what == "max" {
		got = o.ranksOf(got)
	}
	if want := o.query(query); err != nil || !slices.Equal(got, want) {
		o.Errorf("%s in %s: %s\n got %v, %v\nwant %v", o.typ, o.space, query, got, err, want)
	}
}

// ranked has the rank of each row's value. Orders are compared by it, since that of ties is open.
const ranked = " FROM (SELECT id, @, dense_rank() OVER (ORDER BY @) AS r FROM typed) t "

func (o *typeOracle) ranksOf(keys []string) (ranks []string) {
	if o.ranks == nil {
		o.ranks = o.query("SELECT id || ' ' || r" + ranked)
	}
	all := slices.Clone(o.ranks)
	for _, row := range keys {
		i := slices.IndexFunc(all, func(pair string) bool { return strings.HasPrefix(pair, row+" ") })
		ranks = append(ranks, all[i][len(row)+1:])
		all = slices.Delete(all, i, i+1) // so that a key cannot come twice
	}
	return ranks
}

func keysOf(entries []grid.Entry) (keys []string) {
	for _, e := range entries {
		keys = append(keys, string(e.Key))
	}
	return keys
}

func (o *typeOracle) keys(f grid.Filter, options grid.QueryOptions) (keys []string, err error) {
	for {
		page, err := o.g.QueryPage(o.Context(), o.space, f, options)
		if keys, options.After = append(keys, keysOf(page.Values)...), page.Next; err != nil || page.Next == "" {
			return keys, err
		}
	}
}

func listed(text string) []string {
	return slices.DeleteFunc(strings.Split(text, "; "), func(item string) bool { return item == "" })
}

func (o *typeOracle) filters() {
	o.Helper()
	for _, spelling := range listed(o.spellings) {
		constant := strings.NewReplacer("ts '", "timestamptz '", " x'", ` '\x`).Replace(" " + spelling)
		if strings.HasPrefix(spelling, "[") {
			constant = "ARRAY" + spelling + "::" + o.typ
		}
		for op := range strings.FieldsSeq("= <> < <= > >=") {
			o.filter(op, "@ "+op+" "+spelling, "@ "+op+" "+constant)
		}
	}
	for _, both := range listed(o.conditions) {
		condition, sql, _ := strings.Cut(both, " ~ ")
		o.filter("", condition, cmp.Or(sql, condition))
	}
	for _, condition := range listed(o.refused) {
		o.filter("refused", condition, condition)
	}
}

func (o *typeOracle) filter(what, condition, sql string) {
	o.Helper()
	for _, not := range []string{"", "not "} {
		got, err := o.keys(grid.Where(withColumn(not+"("+condition+")", o.name)), grid.QueryOptions{OrderBy: "id"})
		o.judge(what, got, err, fmt.Sprintf("SELECT id::text FROM typed WHERE %s(%s) ORDER BY typed.id", not, sql))
	}
}

func (o *typeOracle) orders() {
	o.Helper()
	for sign, direction := range map[string]string{"": "ASC", "-": "DESC"} {
		by, query := sign+o.name, "SELECT r::text"+ranked+"ORDER BY @ "+direction
		for _, options := range []grid.QueryOptions{{OrderBy: by, Limit: 1}, {OrderBy: by, Limit: 4}, {OrderBy: by, Limit: 5, Consistent: true}} {
			got, err := o.keys(nil, options)
			o.judge("order", got, err, query)
		}
		var found []grid.Entry
		err := o.g.Transact(o.Context(), func(tx *grid.Tx) (err error) {
			found, err = tx.QueryWith(o.space, nil, grid.QueryOptions{OrderBy: by, Limit: comparedRows - 1})
			return err
		})
		o.judge("order", keysOf(found), err, fmt.Sprint(query, " LIMIT ", comparedRows-1))
		got, err := o.keys(grid.Where(o.name+" is not null"), grid.QueryOptions{OrderBy: by, Limit: 2})
		o.judge("order", got, err, "SELECT r::text"+ranked+"WHERE @ IS NOT NULL ORDER BY @ "+direction)
	}
}

func (o *typeOracle) aggregates() {
	o.Helper()
	got, err := o.values(grid.Distinct(o.name))
	o.judge("distinct", got, err, "SELECT count(DISTINCT @)::text FROM typed")
	for sign, direction := range map[string]string{"": "ASC", "-": "DESC"} {
		got, err = o.values(grid.Min("id"), grid.GroupBy(o.name), grid.OrderBy(sign+o.name))
		o.judge("group", got, err, "SELECT r::text"+ranked+"GROUP BY r, @ ORDER BY @ "+direction)
	}
	o.extreme("min", grid.Min(o.name), "ASC")
	o.extreme("max", grid.Max(o.name), "DESC")
}

// values returns the first column of each row.
func (o *typeOracle) values(parts ...grid.Aggregation) (values []string, err error) {
	r, err := o.g.Aggregate(o.Context(), o.space, nil, grid.AggregateSpec{}, parts...)
	for i := 0; err == nil && i < len(r.Rows); i++ {
		values = append(values, fmt.Sprint(r.Rows[i].Values[0]))
	}
	return values, err
}

// extreme finds a row that has the value by the extremes of single rows, so that it need not know how PostgreSQL spells it.
func (o *typeOracle) extreme(what string, column grid.Column, direction string) {
	o.Helper()
	got, err := o.values(column)
	if err == nil {
		each, failed := o.values(column, grid.GroupBy("id"))
		o.must(failed)
		got = []string{fmt.Sprint(slices.Index(each, got[0]) + 1)}
	}
	o.judge(what, got, err, "SELECT r::text"+ranked+"WHERE @ IS NOT NULL ORDER BY @ "+direction+" LIMIT 1")
}

// A document without an exact value is held as text. Filters, orders and aggregates still find its parts, with an index too.
func TestPartsOfDocumentsCompareAsInSQL(t *testing.T) {
	t.Parallel()
	deep := strings.Repeat("[", 20) + strings.Repeat("]", 20)
	s := newShop(t, `CREATE TABLE typed (id int PRIMARY KEY, doc jsonb); INSERT INTO typed VALUES
		(1, '{"n": 2, "tags": ["a"]}'), (2, '{"n": 1, "share": 0.33333333333333333333, "tags": ["b"]}'), (3, '{"deep": `+deep+`, "n": 3}'),
		(4, '{"n": 1000000000000000000000000000000, "s": "a \" 99999999999999999999"}'), (5, 'null'), (6, NULL), (7, '{"n": 2, "o": {"$json": "1"}}'),
		(8, '[1000000000000000000000000000000, 7]')`)
	s.read("{table: typed}")
	conn, err := pgx.Connect(s.Context(), s.dsn)
	s.must(err)
	defer conn.Close(s.Context())
	o := typeOracle{shop: s, conn: conn, space: "typed", name: "doc"}
	o.conditions = "@.n = 1 ~ @->'n' = '1'; @.n > 2 ~ @->'n' > '2'; @.n + 1 in (2, 4) ~ @->'n' IN ('1', '3'); @.n is null ~ @->'n' IS NULL; " +
		`@.share < 0.5 ~ @->'share' < '0.5'; @.tags contains 'b' ~ @->'tags' @> '["b"]'; @.o = 1 ~ @->'o' = '1'; ` +
		`@.s like '%" 99999999999999999999' ~ @->>'s' LIKE '%" 99999999999999999999'; ` +
		"@ contains 7 ~ CASE jsonb_typeof(@) WHEN 'array' THEN @ @> '7' END"
	o.filters()
	_, err = s.g.AlterSpace(s.Context(), "typed", grid.Alteration{AddIndexes: []space.Index{{Name: "n", Fields: []string{"doc.n"}, Ordered: true}}})
	s.must(err)
	o.filters()
	o.query("CREATE TEMPORARY TABLE typed AS SELECT id, @->'n' AS n FROM typed") // it hides the real one
	o.name, o.sqlName = "doc.n", "n"
	o.orders()
	o.aggregates()
}

type parcel struct {
	ID     int64    `grid:"id,key"`
	Weight *float32 `grid:"weight,omitempty"`
}

const parcelTable = `CREATE TABLE parcels (id int PRIMARY KEY, weight real); CREATE INDEX ON parcels (weight);
	INSERT INTO parcels VALUES (1, NULL), (2, 0.7), (3, 0.1);`

func (s *shop) wantParcels(route string, got []parcel, err error, want ...int64) {
	s.Helper()
	if !slices.EqualFunc(got, want, func(p parcel, id int64) bool { return p.ID == id }) || err != nil {
		s.Errorf("%s: got %+v, %v; want %v", route, got, err, want)
	}
}

// Null is the greatest value in a view, among a transaction's own writes, and for the validation of its query. An entry
// that lacks the field sorts as the null that its row has.
func TestNullsAreLastOnEveryRoute(t *testing.T) {
	t.Parallel()
	s := newShop(t, parcelTable)
	s.read("{table: parcels, owner: grid}")
	parcels, heaviest := spaceOf[parcel](s, "parcels"), grid.QueryOptions{OrderBy: "-weight", Limit: 2}
	view, err := grid.OpenView[parcel](s.bounded(), s.g, "parcels", grid.ViewOptions{})
	s.must(err)
	defer view.Close()
	page, err := view.QueryPage(s.bounded(), nil, heaviest)
	s.wantParcels("a view", page.Values, err, 1, 2)
	page, err = view.QueryPage(s.bounded(), grid.Template{"weight": float32(0.1)}, heaviest)
	s.wantParcels("a template", page.Values, err, 3)
	page, err = parcels.QueryPage(s.bounded(), grid.Where("weight = ?", float32(0.7)), heaviest)
	s.wantParcels("an argument", page.Values, err, 2)

	var found []parcel
	runs := 0
	err = s.g.Transact(s.bounded(), func(tx *grid.Tx) (err error) {
		if err := parcels.In(tx).Write(parcel{ID: 1, Weight: new(float32(0.5))}); err != nil {
			return err
		}
		if found, err = parcels.In(tx).QueryWith(nil, heaviest); err != nil {
			return err
		}
		if runs++; runs == 1 {
			_, err = parcels.Write(s.bounded(), parcel{ID: 4})
		}
		return err
	})
	s.wantParcels("a transaction", found, err, 4, 2)
	s.wantInTable("SELECT string_agg(id::text, ' ' ORDER BY weight DESC) FROM parcels", "4 2 1 3")
}
