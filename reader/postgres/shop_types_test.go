package postgres_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// comparedColumn is a column with a few rows. Its spellings are constants that mean the same in SQL and in a filter,
// apart from the prefixes ts and x and the brackets of a list. refuses lists what the grid must refuse.
type comparedColumn struct {
	typ, rows, spellings, refuses string
}

const (
	refusesAll   = "= <> < <= > >= order min max distinct"
	refusesOrder = "< <= > >= order min max"
)

var comparedColumns = []comparedColumn{
	{typ: "boolean", rows: "true; false; null", spellings: "true; false"},
	{typ: "bigint", rows: "10; 9; -1", spellings: "9; 10.0"},
	{typ: "numeric(6,2)", rows: "10; 9.5; 'NaN'", spellings: "9.50; '9.5'; 1e1"},
	{typ: "double precision", rows: "10; 9.5; '-Infinity'", spellings: "9.5; 10"},
	{typ: `text COLLATE "C"`, rows: "'a'; 'B'; 'é'", spellings: "'a'; 'a '; 'A'"},
	{typ: `character(3) COLLATE "C"`, rows: "'R'; 'R a'; 'Q'", spellings: "'R'; 'R '; 'R      '"},
	{typ: "bytea", rows: `'\x00'; '\xff'; '\x0001'`, spellings: "x'ff'; x'0001'"},
	{typ: "timestamptz", rows: "'2026-03-05 10:00Z'; '1999-01-01Z'; 'infinity'", spellings: "ts '2026-03-05T11:00:00+01:00'"},
	{typ: "timestamp(0)", rows: "'2026-03-05 10:00'; '2026-03-05 10:00:01'; null", spellings: "ts '2026-03-05T10:00:00Z'; ts '2026-03-05T10:00:00.4Z'"},
	{
		typ: "date", rows: "'2026-03-05'; '2026-10-01'; 'infinity'; '-infinity'; null",
		spellings: "'2026-03-05'; '2026-3-5'; '20260305'; ' 2026/10/1 '; 'Infinity'; '2026-03-05T00:00:00+02:00'; ts '2026-03-05T00:00:00Z'; " +
			"ts '2026-03-05T00:00:01Z'; ts '2026-03-05T00:30:00+01:00'",
	},
	{typ: "time", rows: "'09:00'; '21:00:00.5'; '24:00'; '21:00:00.45'", spellings: "'9:00'; '09:00:00.000'; '9:00:00.50 PM'; '12:00 am'; '24:00'"},
	{typ: "time(0)", rows: "'09:00'; '09:00:01'; null", spellings: "'9:0'; '09:00:00.4'"},
	{
		typ: "uuid", rows: "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'; 'b0000000-0000-0000-0000-000000000000'; '10000000-0000-0000-0000-000000000000'",
		spellings: "'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'; '{a0eebc999c0b4ef8bb6d6bb9bd380a11}'; 'a0ee-bc99-9c0b-4ef8-bb6d-6bb9-bd38-0a11'",
	},
	{typ: "size", rows: `'medium'; 'high'; 'low'; 'a|b\'; null`, spellings: `'low'; 'medium'; 'high'; 'a|b\'`},
	{typ: "birthday", rows: "'2026-03-05'; '2026-10-01'; null", spellings: "'2026-3-5'"},
	{typ: "country", rows: "'c 9'; 'c 10'; null", spellings: "'c 9'", refuses: refusesOrder},
	{typ: "jsonb", rows: `'true'; '{"a": 1}'; 'false'`, spellings: `'true'`, refuses: "= <> " + refusesOrder},
	{typ: "integer[]", rows: "'{1,2}'; '{1,NULL}'; '{10}'", spellings: "[1,2]; [10]", refuses: refusesOrder},
	{typ: "date[]", rows: "'{2026-03-05}'; '{}'; null", spellings: "['2026-3-5']", refuses: refusesOrder},
	{typ: "numeric[]", rows: "'{1.50}'; '{2}'; null", spellings: "[1.5]", refuses: refusesAll},
	{typ: "interval", rows: "'1 day'; '24 hours'; '2 hours'", spellings: "'P1D'", refuses: refusesAll},
	{typ: "time with time zone", rows: "'09:00+01'; '08:30+00'; null", spellings: "'9:00+01'", refuses: refusesAll},
	{typ: "citext", rows: "'Ann'; 'ann'; 'Bob'", spellings: "'ann'", refuses: refusesAll},
	{typ: "inet", rows: "'10.0.0.1'; '9.0.0.1'; null", spellings: "'10.0.0.1/32'", refuses: refusesAll},
	{typ: "macaddr", rows: "'08:00:2b:01:02:03'; null; null", spellings: "'08002B010203'", refuses: refusesAll},
	{typ: "bit varying", rows: "'101'; '11'; null", spellings: "'x5'", refuses: refusesAll},
	{typ: "money", rows: "9.5; 1200; null", spellings: "'9.5'", refuses: refusesAll},
	{typ: "int4range", rows: "'[1,4]'; '[10,11]'; null", spellings: "'[1,4]'", refuses: refusesAll},
	{typ: "json", rows: "'1'; '2'; null", spellings: "'1'", refuses: refusesAll},
	{typ: "xml", rows: "'<a/>'; null; null", spellings: "'<a/>'", refuses: refusesAll},
	{typ: "point", rows: "'(1,2)'; null; null", spellings: "'(1,2)'", refuses: refusesAll},
}

const comparedTypes = `CREATE EXTENSION citext; CREATE TYPE size AS ENUM ('low', 'a|b\', 'medium', 'high'); CREATE DOMAIN birthday AS date;
	DO $$ BEGIN EXECUTE 'CREATE TYPE country AS ENUM (' || (SELECT string_agg(quote_literal('c ' || n), ',') FROM generate_series(1, 900) n) || ')'; END $$;`

// Filters, orders and extremes agree with PostgreSQL, or are refused with the name of the type.
func TestTypesCompareAsInSQL(t *testing.T) {
	schema := comparedTypes + "CREATE TABLE typed (id int PRIMARY KEY); INSERT INTO typed SELECT generate_series(1, 5);"
	for i, c := range comparedColumns {
		schema += fmt.Sprintf("ALTER TABLE typed ADD c%d %s;", i, c.typ)
		for n, value := range strings.Split(c.rows, "; ") {
			schema += fmt.Sprintf("UPDATE typed SET c%d = %s WHERE id = %d;", i, value, n+1)
		}
	}
	s := newShop(t, schema)
	s.read("{table: typed}")
	conn, err := pgx.Connect(s.Context(), s.dsn)
	s.must(err)
	defer conn.Close(s.Context())
	_, err = conn.Exec(s.Context(), "SET timezone = UTC")
	s.must(err)
	for i, c := range comparedColumns {
		o := typeOracle{shop: s, conn: conn, comparedColumn: c, name: fmt.Sprint("c", i)}
		for spelling := range strings.SplitSeq(c.spellings, "; ") {
			for op := range strings.FieldsSeq("= <> < <= > >=") {
				o.filter(op, spelling)
			}
		}
		o.orders()
		o.aggregates()
	}
}

// typeOracle compares the answers about one column.
type typeOracle struct {
	*shop
	comparedColumn
	conn *pgx.Conn
	name string
}

// judge requires a refusal that names the type, or the answer of a query in which @ is the column.
func (o *typeOracle) judge(what string, got []string, err error, query string) {
	o.Helper()
	query = strings.ReplaceAll(query, "@", o.name)
	if slices.Contains(strings.Fields(o.refuses), what) {
		name := strings.NewReplacer("integer", "number").Replace(o.typ)
		if !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "of type "+name) && !strings.Contains(err.Error(), "a list has no order") {
			o.Errorf("%s: %s: got %v, %v; want a refusal that names the type", o.typ, query, got, err)
		}
		return
	}
	rows, _ := o.conn.Query(o.Context(), query, pgx.QueryExecModeSimpleProtocol)
	want, failed := pgx.CollectRows(rows, pgx.RowTo[string])
	if o.must(failed); err != nil || !slices.Equal(got, want) {
		o.Errorf("%s: %s\n got %v, %v\nwant %v", o.typ, query, got, err, want)
	}
}

func (o *typeOracle) keys(condition, order string) (keys []string, err error) {
	for options := (grid.QueryOptions{OrderBy: order, Limit: 2}); ; {
		page, err := o.g.QueryPage(o.Context(), "typed", grid.Where(condition), options)
		for _, e := range page.Values {
			keys = append(keys, string(e.Key))
		}
		options.After = page.Next
		if err != nil || page.Next == "" {
			return keys, err
		}
	}
}

func (o *typeOracle) filter(op, spelling string) {
	o.Helper()
	constant := strings.NewReplacer("ts '", "timestamptz '", " x'", ` '\x`).Replace(" " + spelling)
	if strings.HasPrefix(spelling, "[") {
		constant = "ARRAY" + spelling + "::" + o.typ
	}
	for _, not := range []string{"", "not "} {
		got, err := o.keys(fmt.Sprintf("%s%s %s %s", not, o.name, op, spelling), "id")
		o.judge(op, got, err, fmt.Sprintf("SELECT id::text FROM typed WHERE %s@ %s %s ORDER BY typed.id", not, op, constant))
	}
}

func (o *typeOracle) orders() {
	o.Helper()
	for sign, direction := range map[string]string{"": "ASC", "-": "DESC"} {
		got, err := o.keys(o.name+" is not null", sign+o.name)
		o.judge("order", got, err, "SELECT id::text FROM typed WHERE @ IS NOT NULL ORDER BY @ "+direction)
	}
}

// aggregates finds the row of an extreme by a filter, so that it need not know how PostgreSQL spells the value.
func (o *typeOracle) aggregates() {
	o.Helper()
	for what, column := range map[string]grid.Column{"min": grid.Min(o.name), "max": grid.Max(o.name), "distinct": grid.Distinct(o.name)} {
		var got []string
		query := "SELECT count(DISTINCT @)::text FROM typed"
		r, err := o.g.Aggregate(o.Context(), "typed", nil, grid.AggregateSpec{}, column)
		if err == nil {
			got = []string{fmt.Sprint(r.Rows[0].Values[0])}
		}
		if err == nil && what != "distinct" {
			var page grid.Page[grid.Entry]
			page, err = o.g.QueryPage(o.Context(), "typed", grid.Template{o.name: r.Rows[0].Values[0]}, grid.QueryOptions{})
			got = nil
			for _, e := range page.Values {
				got = append(got, string(e.Key))
			}
			query = "SELECT id::text FROM typed WHERE @ IS NOT NULL ORDER BY @ " + map[string]string{"max": "DESC"}[what] + " LIMIT 1"
		}
		o.judge(what, got, err, query)
	}
}

const (
	upperUUID = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"
	lowerUUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
)

type visit struct {
	ID   string    `grid:"id,key"`
	Size string    `grid:"size,omitempty"`
	Day  time.Time `grid:"day,date,omitempty"`
}

// In a table that the grid owns, every port converts keys and values as PostgreSQL would, or refuses them at once.
// Labels follow the table.
func TestTypesOfAnOwnedTable(t *testing.T) {
	s := newShop(t, `CREATE TYPE size AS ENUM ('low', 'high');
		CREATE TABLE visits (id uuid PRIMARY KEY, size size, day date, clock time(0), at timestamp(0), early timestamp(1), code char(3), sizes size[])`)
	s.read("{table: visits, owner: grid}")
	status, body := s.http("PUT", "visits/entries/"+upperUUID, `{"id":"{`+upperUUID+`}","size":"high","day":"2026-3-5","clock":"23:59:59.5",
		"at":"2026-12-31T23:59:59.5Z","early":"1999-01-01T00:00:00.25Z","code":"R ","sizes":["low"]}`)
	if status >= 300 {
		t.Fatal(body)
	}
	s.wantInTable(`SELECT (id, size, day, clock, at, early, code, sizes) = ('`+upperUUID+`', 'high', '2026-3-5', '23:59:59.5'::time(0),
		'2026-12-31 23:59:59.5'::timestamp(0), '1999-01-01 00:00:00.25'::timestamp(1), 'R ', '{low}') FROM visits`, "t")
	_, body = s.http("GET", "visits/entries/"+upperUUID, "")
	s.mentions(body, lowerUUID, `"2026-03-05"`, `"24:00:00"`, "2027-01-01T00:00:00Z", "1999-01-01T00:00:00.2Z", `"R"`)
	s.mentions(fmt.Sprint(s.redis.Do(s.bounded(), "SPACE.CHANGE", "visits", "KEY", upperUUID, "SET", "clock", "9:00").Result()), `"09:00:00"`)
	for value, reason := range map[string]string{
		`{"size":"huge"}`: "enum(low|high)", `{"sizes":["x"]}`: "none of the labels", `{"day":"2026-02-30"}`: "date", `{"clock":"25:00"}`: "timeofday(0)",
		`{"day":{"$time":"2026-03-05T10:00:00Z"}}`: "midnight",
	} {
		_, body = s.http("PUT", "visits/entries/"+lowerUUID, value)
		s.mentions(body, reason)
		s.mentions(fmt.Sprint(s.redis.Do(s.bounded(), "SPACE.WRITE", "visits", "KEY", lowerUUID, "JSON", value).Err()), reason)
	}

	visits := spaceOf[visit](s, "visits")
	_, err := visits.Write(s.bounded(), visit{ID: "nobody"})
	s.mentions(fmt.Sprint(err), "declared as uuid")
	_, err = visits.Change(s.bounded(), upperUUID, grid.Set("size", "medium"))
	if broken, ok := errors.AsType[*space.ConstraintError](err); !ok || broken.Name != "size" || !errors.Is(err, space.ErrCheck) {
		t.Errorf("a value that is no label: %v", err)
	}
	count := func(want int64, f grid.Filter) {
		t.Helper()
		if n, err := visits.Count(s.bounded(), f); err != nil || n != want {
			t.Errorf("%d entries instead of %d: %v", n, want, err)
		}
	}
	east := time.FixedZone("east", 3600)
	count(1, grid.Where("day < ?", time.Date(2026, 3, 5, 0, 30, 0, 0, east)))
	count(1, grid.Template{"day": time.Date(2026, 3, 5, 0, 0, 0, 0, east), "id": upperUUID})
	count(0, grid.Template{"day": time.Date(2026, 3, 5, 1, 0, 0, 0, time.UTC)})

	s.sql("ALTER TYPE size ADD VALUE 'medium' BEFORE 'high'")
	s.sql("ALTER TYPE size RENAME VALUE 'high' TO 'big'")
	s.eventually("the labels", func() bool {
		n, _ := visits.Count(s.bounded(), grid.Where("size > 'medium'"))
		return n == 1
	})
	other := "B" + upperUUID[1:]
	stored := strings.ToLower(other)
	s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		if err := visits.In(tx).Write(visit{ID: other, Size: "medium"}); err != nil {
			return err
		}
		first, err := visits.In(tx).QueryWith(nil, grid.QueryOptions{OrderBy: "size", Limit: 1})
		if err == nil && first[0].ID != stored {
			t.Errorf("the first is %+v", first)
		}
		return err
	}))
	s.wantInTable("SELECT string_agg(size::text, ' ' ORDER BY size) FROM visits", "medium big")
}

// Tags declare the types in a space without a table, and leave the filters on other fields alone. A time that is
// compared with undeclared text gets a warning.
func TestTagsDeclareSQLTypes(t *testing.T) {
	type shift struct {
		ID    string `grid:"id,key,uuid"`
		Size  string `grid:"size,enum=low|high"`
		Start string `grid:"start,timeofday"`
		Note  string `grid:"note"`
	}
	s := newShop(t, "SELECT 1")
	shifts := spaceOf[shift](s, "shifts")
	_, err := shifts.Write(s.bounded(), shift{ID: upperUUID, Size: "high", Start: "9:00", Note: "2026-03-05"})
	s.must(err)
	if got, err := shifts.Read(s.bounded(), upperUUID); err != nil || got.ID != lowerUUID || got.Start != "09:00:00" {
		t.Errorf("%+v, %v", got, err)
	}
	if n, err := s.g.Count(s.bounded(), "shifts", grid.Where("size > 'low' and note <> ''")); err != nil || n != 1 {
		t.Errorf("%d, %v", n, err)
	}
	s.mentions(s.g.QueryWarning(s.bounded(), "shifts", grid.Where("note >= ts '2026-01-01T00:00:00Z'")), "--field note:date")
}
