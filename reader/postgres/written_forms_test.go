package postgres_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// touchFunction is the trigger function that frameworks write.
const touchFunction = `CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN
		-- keep it current
		NEW.updated_at = now();
		RETURN NEW;
	END; $$;`

// everydayValues has the JSON values that are drawn for each column of everydayTables.
var everydayValues = map[string][]string{
	"n int":                                {"0", "1", "2", "-7", "2147483647"},
	"m bigint":                             {"0", "1", "-1", "9223372036854775807"},
	"a text":                               {`""`, `" "`, `"ann"`, `"Ann"`, `"ANN "`, `"Ärger"`, `"ärger"`, `"Ⓐ_𐐀"`, `"ⓐ_𐐨"`, `"ⓐx𐐨"`, `"a@b.de"`, `"a\nb"`, `"` + strings.Repeat("ä", 255) + `"`, `"` + strings.Repeat("x", 256) + `"`},
	"email citext":                         {`"ann@x"`, `"Ann@X"`, `"İ"`, `"i"`, `"Σ"`, `"σ"`, `"ς"`, `"Ａ"`, `"ａ"`},
	"code char(3)":                         {`"a"`, `"a "`, `"A"`, `"abc"`},
	"w real":                               {"0", "-0.5", "0.1", `"NaN"`, `"-0"`, "1e30"},
	"d float8":                             {"0", "0.1", "-1", `"NaN"`, "1e308"},
	"paid numeric":                         {`"0"`, `"1.50"`, `"1.5"`, `"-2"`, `"NaN"`, `"Infinity"`},
	"back numeric(6,2)":                    {`"0"`, `"1.50"`, `"1.51"`, `"NaN"`},
	"day date":                             {`"2024-01-01"`, `"2024-03-01"`, `"infinity"`},
	"hour time":                            {`"09:00"`, `"09:00:00"`, `"17:30:00.5"`},
	"at timestamptz(3)":                    {`"2024-01-01T00:00:00Z"`, `"2024-01-01T00:00:00.0004Z"`, `"2024-01-01T00:00:00.0006Z"`},
	"starts timestamptz":                   {`"2024-01-01T00:00:00Z"`, `"2024-01-01T00:00:00.000000001Z"`, `"2024-02-01T00:00:00Z"`},
	"ends timestamptz":                     {`"2024-01-01T00:00:00.000000002Z"`, `"2024-01-15T00:00:00Z"`},
	"token uuid DEFAULT gen_random_uuid()": {`"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`, `"A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"`},
	"tags text[]":                          {`[]`, `["a"]`, `["a","b",null]`, `[["a"],["b"]]`},
	"doc jsonb":                            {`{}`, `[1]`, `"a"`, `1.5`},
	"open bool":                            {"true", "false"},
}

// everydayTables has what follows the columns of each table, which is named t, and the names of those columns.
var everydayTables = []struct{ columns, rest string }{
	{"n", ", updated_at timestamptz, UNIQUE (n), CHECK (n >= 0)); CREATE TRIGGER touch BEFORE UPDATE ON t FOR EACH ROW WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION touch()"},
	{"n", ", updated_at timestamp, UNIQUE (n)); CREATE TRIGGER touch BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION moddatetime(updated_at)"},
	{"email", ", UNIQUE (email))"},
	{"a open", "); CREATE UNIQUE INDEX ON t (lower(a)) WHERE open"},
	{"a n", `); CREATE UNIQUE INDEX ON t (coalesce(lower(a), ''), coalesce(n, 0))`},
	{"a", "); CREATE UNIQUE INDEX ON t (a) WHERE a !~ '^[a-z ]*$'"},
	{"n m", "); CREATE UNIQUE INDEX ON t (n, coalesce(m, 0))"},
	{"code", ", UNIQUE (code), CHECK (code <> 'A ' AND length(code) < 3))"},
	{"day hour", ", UNIQUE (day, hour), CHECK (hour < '17:00' OR day > '2024-02-01'))"},
	{"at", ", UNIQUE (at))"},
	{"starts", ", UNIQUE (starts))"},
	{"token", ", UNIQUE (token))"},
	{"a", ", CHECK (char_length(a) <= 255), CHECK (btrim(a) <> ''), CHECK (trim(trailing 'n' from a) <> 'a'))"},
	{"a", `, CHECK (a = lower(a) OR a ~ '^[^@]+@[a-z]+\.[a-z]{2,}$'), CHECK (btrim(a) NOT LIKE 'a_b' AND octet_length(a) < 300))`},
	{"w d", ", CHECK (w >= 0), CHECK (d * 2 > w OR d = 0.1), CHECK (w <> 0.1))"},
	{"paid back", ", CHECK (paid - back >= 0), CHECK (abs(paid * back) < 3 OR back = 'NaN'))"},
	{"n m", ", CHECK (n = 0 OR m / n < 1 AND n % 2 <> 0), CHECK (-m + n IS DISTINCT FROM 1))"},
	{"starts ends", ", CHECK (ends > starts))"},
	{"n open a", ", CHECK (num_nonnulls(n, open, a) <> 2), CHECK (CASE WHEN open THEN coalesce(n, 1) IN (1, 2) ELSE greatest(n, 1) + open::int < 2 END))"},
	{"tags doc", ", CHECK (cardinality(tags) < 3), CHECK (array_length(tags, 1) <> 2), CHECK (jsonb_typeof(doc) IN ('object', 'number')))"},
	{"n", "); CREATE INDEX ON t ((100 / n)) WHERE n + 1 > 0"},
	{"n", "); INSERT INTO t VALUES (1, -7); ALTER TABLE t ADD CHECK (n >= 0) NOT VALID"},
	{"n", "); INSERT INTO t VALUES (1, -7); ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES t NOT VALID"},
}

// On the forms that frameworks write, the grid checks every constraint itself. It accepts and refuses the same writes as a copy of
// the table does, and the table gets all that it has accepted.
func TestEverydayFormsAgreeWithSQL(t *testing.T) {
	t.Parallel()
	columns := map[string]string{}
	for column := range everydayValues {
		columns[strings.Fields(column)[0]] = column
	}
	schema, tables := "CREATE EXTENSION citext; CREATE EXTENSION moddatetime; CREATE SCHEMA judge;"+touchFunction, []string{}
	for i, table := range everydayTables {
		create := "CREATE TABLE t (id int PRIMARY KEY"
		for name := range strings.FieldsSeq(table.columns) {
			create += ", " + columns[name]
		}
		for _, name := range []string{"t", "judge.t"} {
			schema += regexp.MustCompile(`\bt\b`).ReplaceAllString(create+table.rest, name+strconv.Itoa(i)) + ";"
		}
		tables = append(tables, fmt.Sprintf("{table: t%d, owner: grid, constraints: true}", i))
	}
	s := newShopIn(t, "C.utf8", schema)
	s.read(strings.Join(tables, ", "))
	if list := s.checkers(); strings.Contains(list, " false ") {
		t.Fatal(list)
	}
	conn, err := pgx.Connect(t.Context(), s.dsn)
	s.must(err)
	defer conn.Close(t.Context())
	random := rand.New(rand.NewPCG(1, 2))
	for i, table := range everydayTables {
		name, outcomes := "t"+strconv.Itoa(i), map[bool]int{}
		for range 120 {
			id, row := strconv.Itoa(1+random.IntN(4)), map[string]string{}
			for column := range strings.FieldsSeq(table.columns) {
				values := append([]string{"null"}, everydayValues[columns[column]]...)
				row[column] = values[random.IntN(len(values))]
			}
			got, want := s.upsert(name, id, row), upsertRow(t, conn, "judge."+name, id, row)
			if _, named := errors.AsType[*space.ConstraintError](got); (got == nil) != (want == nil) || got != nil && !named {
				t.Fatalf("%s: row %s with %v: the grid says %v, and SQL %v", table.rest, id, row, got, want)
			}
			outcomes[got == nil]++
		}
		if len(outcomes) < 2 {
			t.Errorf("%s: the outcomes are %v", table.rest, outcomes)
		}
		list := "id, " + strings.Join(strings.Fields(table.columns), ", ")
		s.wantInTable(fmt.Sprintf("SELECT count(*) FROM (SELECT %s FROM judge.%s EXCEPT SELECT %[1]s FROM %[2]s) x", list, name), "0")
	}
	s.wantNoDeadLetters()
}

// newShopIn is newShop with a database whose letters have the case of a locale.
func newShopIn(t *testing.T, locale, schema string) *shop {
	t.Helper()
	s := newShop(t, "")
	name := s.sql("SELECT current_database()")
	s.sql(fmt.Sprintf("CREATE DATABASE %s_l TEMPLATE template0 LC_CTYPE '%s'", name, locale))
	s.dsn = strings.Replace(s.dsn, "dbname="+name, "dbname="+name+"_l", 1)
	s.connectTo(s.dsn)
	s.sql(schema)
	return s
}

func jsonOf(row map[string]string) string {
	var pairs []string
	for name, v := range row {
		pairs = append(pairs, strconv.Quote(name)+":"+v)
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

func (s *shop) upsert(name, key string, row map[string]string) error {
	return s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		return tx.Write(name, grid.Entry{Key: []byte(key), Value: s.fields(jsonOf(row)), Kind: grid.Fields})
	})
}

func upsertRow(t *testing.T, conn *pgx.Conn, table, id string, row map[string]string) error {
	list := strings.Join(slices.Sorted(maps.Keys(row)), ", ")
	from := fmt.Sprintf("%s FROM jsonb_populate_record(NULL::%s, $1)", list, table)
	tag, err := conn.Exec(t.Context(), fmt.Sprintf("UPDATE %s SET (%s) = (SELECT %s) WHERE id = %s", table, list, from, id), jsonOf(row))
	if err == nil && tag.RowsAffected() == 0 {
		_, err = conn.Exec(t.Context(), fmt.Sprintf("INSERT INTO %s (id, %s) SELECT %s, %s", table, list, id, from), jsonOf(row))
	}
	return err
}

func (s *shop) wantNoDeadLetters() {
	s.Helper()
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	letters, err := s.g.DeadLetters(s.bounded(), "shop", grid.DeadLetterID{}, 10)
	if s.must(err); len(letters) > 0 {
		s.Errorf("there are dead letters: %+v", letters)
	}
}

func randomLetters(n int) string {
	random, text := rand.New(rand.NewPCG(3, 4)), make([]byte, n)
	for i := range text {
		text[i] = byte('a' + random.IntN(26))
	}
	return string(text)
}

// What no row can hold is refused at the write, with a status of 4xx and the name of the column or index. The largest value that the
// grid accepts fits its index, and a row that has a longer one stays writable.
func TestBadInputIsRefused(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TYPE zone AS ENUM (`+zoneLabels()+`);
		CREATE TABLE orders (id int PRIMARY KEY, coupon text UNIQUE, note text, doc jsonb, ip inet, sizes int[], prices numeric(4,2)[], tags text[], zone zone, n int);
		CREATE INDEX by_note ON orders (n, lower(note)); CREATE INDEX by_tag ON orders USING gin (tags); CREATE INDEX by_doc ON orders (doc);
		INSERT INTO orders (id, coupon, sizes) VALUES (1, repeat('a', 9000), '[0:1]={7,8}')`)
	s.read("{table: orders, owner: grid, constraints: true}")
	long := strconv.Quote(randomLetters(3000))
	for body, name := range map[string]string{
		`{"doc":{"a":"\u0000"}}`: "orders_doc_type", `{"ip":""}`: "orders_ip_type", `{"sizes":["x"]}`: "orders_sizes_type", `{"sizes":[[1],[1,2]]}`: "orders_sizes_type",
		`{"prices":["123.00"]}`: "orders_prices_type", `{"tags":["\u0000"]}`: "tags", `{"zone":"Mars"}`: "zone", `{"coupon":` + long + `}`: "orders_coupon_key",
		`{"note":` + long + `}`: "by_note", `{"tags":[` + long + `]}`: "by_tag", `{"doc":[` + long + `]}`: "by_doc",
	} {
		field, value, _ := strings.Cut(body[1:len(body)-1], ":")
		for method, body := range map[string]string{http.MethodPut: body, http.MethodPatch: `[{"op":"set","path":` + field + `,"value":` + value + `}]`} {
			if status, answer := s.http(method, "orders/entries/1", body); status/100 != 4 || !strings.Contains(answer, name) {
				t.Errorf("%s %.50s: got %d %.300s, want %s", method, body, status, answer, name)
			}
		}
	}
	invalid := msgp.AppendString(msgp.AppendString(msgp.AppendMapHeader(nil, 1), "note"), "a\xff")
	s.mentions(fmt.Sprint(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		return tx.Write("orders", grid.Entry{Key: []byte("2"), Value: invalid, Kind: grid.Fields})
	})), "orders_note_type", "not UTF-8")

	s.refusedBy("orders_coupon_key", "orders", "2", `{"coupon":"`+randomLetters(2681)+`"}`)
	s.refusedBy("", "orders", "2", fmt.Sprintf(`{"coupon":%q,"n":1,"note":%q,"tags":[%[2]q,%[2]q],"doc":[%q]}`, randomLetters(2680), randomLetters(2656), randomLetters(2616)))
	s.refusedBy("", "orders", "1", `{"coupon":"`+strings.Repeat("a", 9000)+`","sizes":"[0:1]={7,8}","n":5}`)
	if status, answer := s.http(http.MethodPatch, "orders/entries/1", `[{"op":"set","path":"n","value":6}]`); status/100 != 2 {
		t.Errorf("a change of another column: %d %s", status, answer)
	}
	s.wantInTable("SELECT string_agg(n::text, ',' ORDER BY id) FROM orders", "6,1")
	s.wantNoDeadLetters()
}

func zoneLabels() string {
	labels := make([]string, 400)
	for i := range labels {
		labels[i] = fmt.Sprintf("'Europe/City_%d'", i)
	}
	return strings.Join(labels, ", ")
}

// A time in a key is rounded to its column. A key that no row can have, or that has no partition, is refused.
func TestKeysOfTimes(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE events (id int, at timestamptz, n int, PRIMARY KEY (id, at)) PARTITION BY RANGE (at);
		CREATE TABLE jan PARTITION OF events FOR VALUES FROM ('2024-01-01Z') TO ('2024-02-01Z');
		CREATE TABLE mar PARTITION OF events FOR VALUES FROM ('2024-03-01Z') TO ('2024-04-01Z');
		CREATE TABLE ticks (at timestamp(3) PRIMARY KEY, n int)`)
	s.read("{table: events, owner: grid, constraints: true}, {table: ticks, owner: grid, constraints: true}")
	type event struct {
		ID int       `grid:"id,key"`
		At time.Time `grid:"at,key"`
	}
	type tick struct {
		At time.Time `grid:"at,key"`
	}
	at := time.Date(2024, 1, 2, 3, 4, 5, 123_556_789, time.UTC)
	events := spaceOf[event](s, "events")
	_, err := events.Write(s.bounded(), event{1, at})
	s.must(err)
	_, err = events.Read(s.bounded(), event{1, at})
	s.must(err)
	_, err = spaceOf[tick](s, "ticks").Write(s.bounded(), tick{at})
	s.must(err)
	_, err = events.Write(s.bounded(), event{1, at.AddDate(0, 1, 0)})
	s.mentions(fmt.Sprint(err), "events_partition")
	for _, key := range []string{"2024-01-02T03:04:05.1234Z", "2024-01-02T03:04:05+01:00", "soon"} {
		s.refusedBy("ticks_pkey", "ticks", key, `{"n":1}`)
	}
	s.refusedBy("events_pkey", "events", `01:2024-01-02T03\:04\:05Z`, `{"n":1}`)
	s.refusedBy("", "events", `2:2024-03-02T03\:04\:05Z`, `{"n":1}`)
	s.wantInTable("SELECT concat((SELECT string_agg(to_char(at, 'US'), ',' ORDER BY id) FROM events), ' ', (SELECT to_char(at, 'US') FROM ticks))", "123556,000000 124000")
	s.wantNoDeadLetters()
}

// An address is found, and refused as a duplicate, in any case. That holds for loaded rows from the first write on, and for a key.
func TestAddressesIgnoreCase(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE EXTENSION citext; CREATE TABLE users (id int PRIMARY KEY, email citext UNIQUE); CREATE TABLE names (name citext PRIMARY KEY, n int);
		INSERT INTO users VALUES (1, 'Ann_B@x.de'), (2, 'annxb@x.de')`)
	s.read("{table: users, owner: grid, constraints: true}, {table: names, owner: grid, constraints: true}")
	s.refusedBy("users_email_key", "users", "3", `{"email":"ANN_b@x.de"}`)
	s.refusedBy("", "users", "3", `{"email":"Ä"}`)
	s.refusedBy("", "users", "4", `{"email":"ä"}`) // in the locale C only ASCII has a case
	s.refusedBy("", "names", "ann", `{"n":1}`)
	s.refusedBy("names_pkey", "names", "Ann", `{"n":1}`)
	type user struct {
		ID    int    `grid:"id,key"`
		Email string `grid:"email"`
	}
	users := spaceOf[user](s, "users")
	var found user
	if err := s.g.Transact(s.bounded(), func(tx *grid.Tx) (err error) {
		found, err = users.In(tx).First(grid.Template{"email": "ann_b@X.DE"})
		return err
	}); err != nil || found.ID != 1 {
		t.Errorf("found %+v, %v", found, err)
	}
	if n, err := users.Count(s.bounded(), grid.Where("email not in ('ANN_B@X.DE', 'ä')")); err != nil || n != 2 {
		t.Errorf("counted %d, %v", n, err)
	}
	s.wantNoDeadLetters()
}

// Every way in which a table can refuse a write that the grid accepts is listed, with the writes that it concerns.
func TestAllThatTheDatabaseMayRefuseIsListed(t *testing.T) {
	t.Parallel()
	s := newShop(t, touchFunction+`
		CREATE FUNCTION vet() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.updated_at = now(); NEW.n = 1; RETURN NEW; END $$;
		CREATE FUNCTION hide() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.updated_at = now(); /* /* */ RETURN NEW; END; -- */
			RETURN NULL; END $$;
		CREATE FUNCTION pick() RETURNS int LANGUAGE sql AS 'SELECT 1';
		CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE COLLATION english (provider = icu, locale = 'en');
		CREATE TABLE typed (id int PRIMARY KEY, span interval, counts positive[], n int DEFAULT pick(), half int GENERATED ALWAYS AS (10 / n) STORED NOT NULL,
			r int4range, CONSTRAINT apart EXCLUDE USING gist (r WITH &&), a text, b text COLLATE english, made timestamptz DEFAULT now(), ends timestamptz, CONSTRAINT late CHECK (ends > made));
		CREATE INDEX cast_a ON typed ((a::int)); CREATE UNIQUE INDEX lower_b ON typed (lower(b));
		CREATE TABLE fired (id int PRIMARY KEY, n int UNIQUE, updated_at timestamptz CONSTRAINT recent CHECK (updated_at > '2020-01-01'));
		CREATE TRIGGER touch BEFORE UPDATE ON fired FOR EACH ROW EXECUTE FUNCTION touch();
		CREATE TRIGGER vet BEFORE UPDATE ON fired FOR EACH ROW EXECUTE FUNCTION vet(); CREATE TRIGGER hide BEFORE UPDATE ON fired FOR EACH ROW EXECUTE FUNCTION hide();
		CREATE TRIGGER audit AFTER INSERT OR DELETE ON fired FOR EACH ROW EXECUTE FUNCTION vet();
		CREATE RULE tell AS ON DELETE TO fired DO ALSO NOTIFY fired;
		CREATE TABLE early (id int PRIMARY KEY, n int UNIQUE, updated_at timestamptz, fired int CONSTRAINT to_fired REFERENCES fired (n));
		CREATE TRIGGER first BEFORE INSERT ON early FOR EACH ROW EXECUTE FUNCTION vet();
		CREATE TABLE outside (typed int CONSTRAINT from_outside REFERENCES typed ON DELETE CASCADE);
		CREATE TABLE split (id int PRIMARY KEY, n int) PARTITION BY HASH (id); CREATE TABLE split0 PARTITION OF split FOR VALUES WITH (MODULUS 2, REMAINDER 0);
		ALTER TABLE split0 ADD CONSTRAINT own CHECK (n > 0); CREATE UNIQUE INDEX own_n ON split0 (n);
		CREATE TABLE whole (id int PRIMARY KEY, a text) PARTITION BY HASH (id); CREATE TABLE whole0 PARTITION OF whole FOR VALUES WITH (MODULUS 1, REMAINDER 0);
		DO $$ BEGIN EXECUTE (SELECT format('CREATE TABLE broad (id int PRIMARY KEY, %s)', string_agg(format('c%s text', i), ', ')) FROM generate_series(1, 337) i); END $$;
		CREATE TABLE guarded (id int PRIMARY KEY, a text); ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
		DO $$ BEGIN EXECUTE format('CREATE ROLE %I LOGIN; GRANT ALL ON ALL TABLES IN SCHEMA public TO %1$I', current_database()); END $$`)
	s.connectTo(strings.Replace(s.dsn, "user=postgres", "user="+s.sql("SELECT current_database()"), 1))
	const insert, update, remove = source.Inserts, source.Updates, source.Deletes
	want := []string{
		"typed exclusion apart [r] 0 true", "typed unique lower_b [b] 0 false", "typed index lower_b [b] 0 false", "typed index cast_a [a] 0 false",
		"typed type typed_span_type [span] 0 true", "typed type typed_counts_type [counts] 0 true", "typed type typed_r_type [r] 0 true",
		fmt.Sprint("typed default typed_n_default [n] ", insert, " false"), "typed generated typed_half_generated [half n] 0 false",
		"typed not-null typed_half_not_null [half n] 0 false", "typed check late [ends made] 0 false",
		fmt.Sprint("typed referenced from_outside [id] ", update|remove, " false"),
		"fired check recent [] 0 false", fmt.Sprint("fired trigger vet [] ", update, " false"), fmt.Sprint("fired trigger hide [] ", update, " false"),
		fmt.Sprint("fired trigger audit [] ", insert|remove, " false"), fmt.Sprint("fired rule tell [] ", remove, " false"),
		fmt.Sprint("fired referenced to_fired [n] ", update|remove, " false"),
		"early unique early_n_key [n] 0 false", "early foreign-key to_fired [fired] 0 false", fmt.Sprint("early trigger first [] ", insert, " false"),
		fmt.Sprint("early primary-key early_pkey [id] ", insert, " false"), fmt.Sprint("early trigger early_rows [] ", update|remove, " false"),
		fmt.Sprint("fired primary-key fired_pkey [id] ", insert, " false"), fmt.Sprint("fired trigger fired_rows [] ", update|remove, " false"),
		"fired unique fired_n_key [n] 0 false",
		"split partition split_partition [id] 0 false", "split partition own [] 0 false", "split unique own_n [n] 0 true", "broad size broad_row_size [] 0 false",
		fmt.Sprint("guarded policy guarded_row_security [] ", insert|update|remove, " false"),
	}
	names := []string{"typed", "fired", "early", "split", "whole", "guarded", "broad"}
	listed := func(level space.Level) (lines []string) {
		defs, lists := postgres.FitTables(t, s.from(), names, level)
		for i := range lists {
			if level < space.NewestLevel && private.Space.HasRules(&defs[i]) {
				t.Errorf("at level %d, space %s has rules", level, names[i])
			}
			for _, c := range lists[i] {
				if c.Unchecked != "" || c.Partial != "" {
					lines = append(lines, fmt.Sprint(names[i], " ", c.Kind, " ", c.Name, " ", c.Fields, " ", c.On, " ", c.NullPasses))
				}
			}
		}
		return slices.Sorted(slices.Values(lines))
	}
	if got := listed(space.NewestLevel); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(slices.Sorted(slices.Values(want)), "\n"))
	}
	s.mentions(strings.Join(listed(space.LevelColumns), "\n"), "whole type whole_types [id a]")
}
