package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unittables"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable/pgtabletest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/processingunit"
)

// valuesUnit is a unit on the tables of ../testdata/values.sql.
type valuesUnit struct {
	*testing.T
	g    *grid.Grid
	conn *pgx.Conn
}

func deployValues(t *testing.T, declare func(*processingunit.Unit)) *valuesUnit {
	t.Helper()
	ctx, server := t.Context(), postgrestest.Start(t, "wal_level = logical", "fsync = off")
	t.Cleanup(func() { server.Close() })
	t.Setenv("DATABASE_URL", server.DSN("postgres"))
	conn, err := server.Connect(ctx, "postgres")
	must(t, err)
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(ctx)) })
	x := &valuesUnit{T: t, conn: conn}
	schema, err := os.ReadFile("../testdata/values.sql")
	must(t, err)
	x.sql(pgtabletest.EveryType + string(schema))
	x.g, err = grid.Open(ctx, grid.Config{Partitions: 4, Sinks: sinkkinds.All(""), Readers: sinkkinds.Readers()})
	must(t, err)
	t.Cleanup(func() { must(t, x.g.Close()) })
	unittables.NewKeeper(x.g, unittables.Config{Database: sinkkinds.Database("env:DATABASE_URL"), Kind: sinkkinds.Postgres, From: "env:DATABASE_URL"})
	u := processingunit.New("values")
	declare(u)
	must(t, u.Deploy(ctx, x.g))
	return x
}

// sql runs statements, and returns the first column of their rows.
func (x *valuesUnit) sql(format string, args ...any) (rows []string) {
	x.Helper()
	if args != nil {
		format = fmt.Sprintf(format, args...)
	}
	results, err := x.conn.PgConn().Exec(x.Context(), format).ReadAll()
	must(x.T, err)
	for _, r := range results {
		for _, row := range r.Rows {
			rows = append(rows, string(row[0]))
		}
	}
	return rows
}

func (x *valuesUnit) settle() {
	x.Helper()
	ctx, cancel := context.WithTimeout(x.Context(), time.Minute)
	defer cancel()
	must(x.T, errors.Join(x.g.FlushSink(ctx, "values"), x.g.WaitReader(ctx, "values")))
}

// compare requires a table to equal its twin, which only SQL has written. It compares the text of each column.
func (x *valuesUnit) compare(table, after string) {
	x.Helper()
	x.settle()
	for _, column := range x.sql(`SELECT quote_ident(attname) FROM pg_attribute WHERE attrelid = '%s'::regclass AND attnum > 0 AND attidentity = ''`, table) {
		for _, difference := range x.sql(`SELECT format('row %%s has %%L instead of %%L', id, g.%[2]s, s.%[2]s)
			FROM %[1]s g FULL JOIN twin.%[1]s s USING (id) WHERE g.%[2]s::text IS DISTINCT FROM s.%[2]s::text`, table, column) {
			x.Errorf("%s.%s after %s: %s", table, column, after, difference)
		}
	}
}

func (x *valuesUnit) refused(err error, field string) {
	x.Helper()
	if !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), `"`+field+`"`) {
		x.Errorf("%s is not refused by name: %v", field, err)
	}
}

// columnFields returns the fields of the struct that v points to, by the names of their columns.
func columnFields(v any) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	for f, value := range reflect.ValueOf(v).Elem().Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("grid"), ","); name != "-" {
			fields[name] = value
		}
	}
	return fields
}

// emptyValues has the literal of each column for which Go's zero or an empty slice is a value other than null.
var emptyValues = map[string]string{
	"small": "0", "big": "0", "whole": "0", "money_like": "0", "exact": "0", "r": "0", "d": "0", "flag": "false", "raw": "", "padded": "", "short": "",
	"ints": "{}", "words": "{}", "docs": "{}", "instants": "{}", "blobs": "{}", "boxes": "{}", "moods": "{}", "pairs": "{}", "grid": "{}", "floats": "{}",
	"amounts": "{}", "days": "{}", "c": "", "varbits": "", "lexemes": "", "defaulted": "", "rate (%)": "0",
}

// replaceUnfit lets all fields of a row be replaced, and returns them.
func replaceUnfit(v any) map[string]reflect.Value {
	original := reflect.ValueOf(v).Elem().FieldByName("Original").Addr().Interface().(*grid.Original)
	for _, name := range original.Unfit() {
		original.Replace(name)
	}
	return columnFields(v)
}

// setEmpty gives a row the emptyValues and a document.
func setEmpty(v, document any) {
	fields := replaceUnfit(v)
	for name := range emptyValues {
		if f := fields[name]; f.Kind() == reflect.Slice {
			f.Set(reflect.MakeSlice(f.Type(), 0, 0))
		} else {
			f.Set(reflect.New(f.Type().Elem()))
		}
	}
	fields["jb"].Set(reflect.ValueOf(document))
}

// waysToChange returns the ways to read a row, change it and write it.
func waysToChange[T any](x *valuesUnit, s *grid.Space[T]) map[string]func(id int, change func(*T)) error {
	ctx := x.Context()
	return map[string]func(int, func(*T)) error{
		"Write": func(id int, change func(*T)) error {
			v, version, err := s.ReadVersion(ctx, id)
			must(x.T, err)
			change(&v)
			_, err = s.Write(ctx, v, grid.IfVersion(version))
			return err
		},
		"Update": func(id int, change func(*T)) error {
			return s.Update(ctx, id, func(v *T) error { change(v); return nil })
		},
		"a transaction": func(id int, change func(*T)) error {
			return x.g.Transact(ctx, func(tx *grid.Tx) error {
				v, err := s.In(tx).Read(id)
				must(x.T, err)
				change(&v)
				return s.In(tx).Write(v)
			})
		},
	}
}

// tryValues does the same to a table through its struct, and to a twin by SQL.
func tryValues[T any](x *valuesUnit, s *grid.Space[T], table string) {
	ctx, next, touches := x.Context(), int32(100), int32(0)
	x.sql(`CREATE SCHEMA IF NOT EXISTS twin; CREATE TABLE twin.%[1]s (LIKE %[1]s INCLUDING ALL)`, table)
	columns := x.sql(`SELECT string_agg(quote_ident(attname), ', ') FROM pg_attribute WHERE attrelid = '%s'::regclass AND attnum > 1 AND attidentity = '' AND attgenerated = ''`, table)[0]
	x.sql(`INSERT INTO twin.%[1]s (id, %[2]s) SELECT id, %[2]s FROM %[1]s`, table, columns)
	insert := func(v T) int {
		fields := columnFields(&v)
		next++
		fields["id"].SetInt(int64(next))
		fields["serial_no"].SetZero()
		fields["doubled"].SetZero()
		_, err := s.Insert(ctx, &v)
		must(x.T, err)
		return int(next)
	}
	copyOf := func(id int) int {
		v, err := s.Read(ctx, id)
		must(x.T, err)
		x.sql(`INSERT INTO twin.%[1]s (id, %[2]s) SELECT %[3]d, %[2]s FROM twin.%[1]s WHERE id = %[4]d`, table, columns, insert(v), id)
		return int(next)
	}
	var ids []int
	for v, err := range s.Query(ctx, nil) {
		must(x.T, err)
		ids = append(ids, int(columnFields(&v)["id"].Int()))
	}
	var empty []string
	for name, literal := range emptyValues {
		empty = append(empty, pgx.Identifier{name}.Sanitize()+" = '"+literal+"'")
	}
	documents := map[string]any{"{}": map[string]any{}, "[]": []any{}, "false": false, "0": 0, `""`: ""}

	for way, change := range waysToChange(x, s) {
		touches++
		for _, id := range ids {
			must(x.T, change(id, func(v *T) { columnFields(v)["touched"].Set(reflect.ValueOf(new(touches))) }))
			x.sql(`UPDATE twin.%s SET touched = %d WHERE id = %d`, table, touches, id)
		}
		x.compare(table, "writing back with "+way)

		for literal, document := range documents {
			id := copyOf(1)
			must(x.T, change(id, func(v *T) { setEmpty(v, document) }))
			x.sql(`UPDATE twin.%s SET %s, jb = '%s' WHERE id = %d`, table, strings.Join(empty, ", "), literal, id)
		}
		x.compare(table, "emptying with "+way)

		// From values, and from empty ones, to null. Then from null to empty.
		for _, id := range []int{int(next), copyOf(1)} {
			var cleared []string
			err := change(id, func(v *T) {
				for name, f := range replaceUnfit(v) {
					if name != "id" && name != "serial_no" && name != "doubled" {
						f.SetZero()
						cleared = append(cleared, `"`+name+`" = NULL`)
					}
				}
			})
			if table == "required" {
				if err == nil {
					x.Errorf("%s writes null to NOT NULL columns", way)
				}
				continue
			}
			must(x.T, err)
			x.sql(`UPDATE twin.%s SET %s WHERE id = %d`, table, strings.Join(cleared, ", "), id)
		}
		x.compare(table, "clearing with "+way)
		must(x.T, change(int(next), func(v *T) { setEmpty(v, false) }))
		x.sql(`UPDATE twin.%s SET %s, jb = 'false' WHERE id = %d`, table, strings.Join(empty, ", "), next)
		x.compare(table, "emptying nulls with "+way)
	}

	for _, id := range ids {
		copyOf(id)
	}
	var v T
	x.sql(`INSERT INTO twin.%s (id) VALUES (%d)`, table, insert(v))
	setEmpty(&v, map[string]any{})
	x.sql(`INSERT INTO twin.%[1]s (id) VALUES (%[2]d); UPDATE twin.%[1]s SET %[3]s, jb = '{}' WHERE id = %[2]d`, table, insert(v), strings.Join(empty, ", "))
	x.compare(table, "inserts")
}

// A generated struct reads every row, writes it back unchanged, and tells empty from null, for every type with and without a default.
func TestStructsKeepEveryValue(t *testing.T) {
	var plain *grid.Space[EveryType]
	var defaulted *grid.Space[Defaulted]
	var required *grid.Space[Required]
	x := deployValues(t, func(u *processingunit.Unit) {
		plain = processingunit.Table[EveryType](u, "every_type", processingunit.GridOwns)
		defaulted = processingunit.Table[Defaulted](u, "defaulted", processingunit.GridOwns)
		required = processingunit.Table[Required](u, "required", processingunit.GridOwns)
	})
	tryValues(x, plain, "every_type")
	tryValues(x, defaulted, "defaulted")
	tryValues(x, required, "required")

	// What a field cannot hold is named, can be had in another type, and is replaced only on request.
	special, err := plain.Read(t.Context(), 2)
	must(t, err)
	var text string
	must(t, special.Original.Field("exact", &text))
	if unfit := special.Original.Unfit(); !slices.Equal(unfit, []string{"money_like", "exact"}) || text != "NaN" || !math.IsNaN(*special.D) {
		t.Errorf("unfit are %q, with %q and %v", unfit, text, *special.D)
	}
	for way, change := range waysToChange(x, plain) {
		x.refused(change(11, func(v *EveryType) { v.Ints = append(v.Ints, 1) }), "ints")
		must(t, change(10, func(v *EveryType) { v.Ints = append(v.Ints, 4) }))
		x.sql(`UPDATE twin.every_type SET ints = ints || 4 WHERE id = 10`)
		x.compare("every_type", "appending with "+way)
	}
	special.Original.Replace("exact")
	special.Original.Replace("money_like")
	special.MoneyLike, special.Exact = new(decimal.NewFromInt(3)), nil
	_, err = plain.Write(t.Context(), special)
	must(t, err)
	x.sql(`UPDATE twin.every_type SET money_like = 3, exact = NULL WHERE id = 2`)
	x.compare("every_type", "replacing")

	// The declared types take these from no client. They can be read, and stay under a Change.
	x.sql(`UPDATE every_type SET whole = 'NaN', stamp = '12345-01-01', instant = '0044-03-15 BC' WHERE id = 9;
		UPDATE twin.every_type SET whole = 'NaN', stamp = '12345-01-01', instant = '0044-03-15 BC', touched = 0 WHERE id = 9`)
	x.settle()
	special, err = plain.Read(t.Context(), 9)
	must(t, err)
	if _, err = plain.Write(t.Context(), special); !errors.Is(err, grid.ErrInvalid) || !slices.Equal(special.Original.Unfit(), []string{"whole", "stamp", "instant"}) {
		t.Errorf("unfit are %q: %v", special.Original.Unfit(), err)
	}
	_, err = plain.Change(t.Context(), 9, grid.Set("touched", 0))
	must(t, err)
	x.compare("every_type", "a change")
}

// A zero in a key column that has a default is drawn, or refused by name. Without a default, and in a row that has it, it is a value.
func TestZeroInAKey(t *testing.T) {
	type releasedTenant struct { // as earlier versions have generated it
		Tenant int32 `grid:"tenant,key"`
		ID     int64 `grid:"id,key"`
	}
	var (
		tenants     *grid.Space[Tenant]
		flakes      *grid.Space[Flake]
		events      *grid.Space[Event]
		tokens      *grid.Space[Token]
		defaultKeys *grid.Space[DefaultKey]
		plainKeys   *grid.Space[PlainKey]
	)
	ctx, x := t.Context(), deployValues(t, func(u *processingunit.Unit) {
		tenants = processingunit.Table[Tenant](u, "tenants", processingunit.GridOwns)
		flakes = processingunit.Table[Flake](u, "flakes", processingunit.GridOwns)
		events = processingunit.Table[Event](u, "events", processingunit.GridOwns)
		tokens = processingunit.Table[Token](u, "tokens", processingunit.GridOwns)
		defaultKeys = processingunit.Table[DefaultKey](u, "default_keys", processingunit.GridOwns)
		plainKeys = processingunit.Table[PlainKey](u, "plain_keys", processingunit.GridOwns)
	})
	released, err := grid.OpenSpace[releasedTenant](ctx, x.g, "tenants")
	must(t, err)
	errorOf := func(_ grid.Version, err error) error { return err }
	at := time.Date(2024, 2, 29, 0, 0, 0, 0, time.UTC)
	for range 2 {
		must(t, errors.Join(
			errorOf(tenants.Write(ctx, Tenant{Tenant: 1})), errorOf(released.Write(ctx, releasedTenant{Tenant: 1})),
			x.g.Transact(ctx, func(tx *grid.Tx) error { return released.In(tx).Write(releasedTenant{}) }),
			errorOf(events.Insert(ctx, &Event{At: at})), errorOf(tokens.Write(ctx, Token{})),
		))
		x.refused(errorOf(flakes.Write(ctx, Flake{})), "id")
		x.refused(errorOf(events.Insert(ctx, &Event{})), "at")
		x.refused(x.g.Transact(ctx, func(tx *grid.Tx) error { return flakes.In(tx).Write(Flake{}) }), "id")
		x.refused(x.g.Transact(ctx, func(tx *grid.Tx) error { return events.In(tx).Insert(&Event{ID: 1}) }), "at")
	}
	old, err := tenants.Read(ctx, grid.Keys{1, 0})
	must(t, err)
	old.Note = new("changed")
	must(t, errorOf(tenants.Write(ctx, old)))
	must(t, errorOf(flakes.Write(ctx, Flake{ID: 5})))
	_, err = flakes.Change(ctx, 0, grid.OrCreate(), grid.Set("note", "meant"))
	must(t, err)

	whole := DefaultKey{N: 2, Amount: "2.5", Word: "b", Flag: true, Day: at, Clock: "03:04:05", Raw: []byte{2}, M: "happy"}
	for name := range columnFields(&whole) {
		v := whole
		columnFields(&v)[name].SetZero()
		x.refused(errorOf(defaultKeys.Write(ctx, v)), name)
	}
	must(t, errorOf(defaultKeys.Insert(ctx, &whole)))
	must(t, errorOf(plainKeys.Insert(ctx, &PlainKey{Amount: "0", Day: at, Clock: "00:00:00", Raw: []byte{}, M: "sad"})))

	x.settle()
	got := x.sql(`INSERT INTO tenants (tenant) VALUES (1);
		SELECT concat_ws(' ', count(*), count(DISTINCT id), min(note) FILTER (WHERE id = 0)) FROM tenants;
		SELECT count(*) FROM events WHERE id > 0; SELECT count(*) FROM tokens; SELECT f::text FROM flakes f ORDER BY id;
		SELECT k::text FROM default_keys k; SELECT k::text FROM plain_keys k`)
	want := []string{"8 8 changed", "2", "2", "(0,meant)", "(5,)", `(2,2.5,b,t,2024-02-29,03:04:05,"\\x02",happy)`, `(0,0,"",f,2024-02-29,00:00:00,"\\x",sad)`}
	if !slices.Equal(got, want) {
		t.Errorf("the tables have\n%q\nwant\n%q", got, want)
	}
}
