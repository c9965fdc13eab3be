package integration_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/shopspring/decimal"
	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/processingunit"
)

var allOptions = []string{"", "", ",omitempty", ",text", ",number", ",json", ",nullable", ",text,omitempty"}

// drawnType is the type of the drawnValue under test. A type from reflect.StructOf cannot be a type argument,
// so it travels in a field of a declared struct.
var drawnType atomic.Pointer[reflect.Type]

type drawnValue struct{ V any }

func (d drawnValue) MarshalMsgpack() ([]byte, error) { return grid.Marshal(d.V) }

func (d *drawnValue) UnmarshalMsgpack(b []byte) error {
	d.V = reflect.New(*drawnType.Load()).Interface()
	return grid.Unmarshal(b, d.V)
}

// sample has the named types in each form. The stored names are the Go names.
type sample struct {
	ID          uuid.UUID `grid:",key"`
	Drawn       drawnValue
	Decimal     decimal.Decimal
	DecimalText decimal.Decimal     `grid:",text"`
	Number      decimal.Decimal     `grid:",number"`
	NullNumber  decimal.NullDecimal `grid:",number"`
	Big         big.Int
	BigNumber   *big.Int `grid:",number"`
	UUID        uuid.UUID
	UUIDs       []uuid.UUID   `grid:",text"`
	NullUUID    uuid.NullUUID `grid:",text"`
	Addr        netip.Addr    `grid:",omitempty"`
	AddrText    netip.Addr    `grid:",text"`
	Null        sql.NullString
	Nullable    sql.NullInt64 `grid:",nullable"`
	Time        time.Time
	Day         day
	Level       slog.Level
	JSON        jsonCents
	Text        textCents
	Packed      packedCents
	Encoded     encodedCents
}

// sinkSettings maps the numbers, UUIDs and times of a sample to columns of their own types.
const sinkSettings = `
dsn: env:SAMPLES_DSN
mappings:
  - space: samples
    table: samples
    columns:
      - {name: id, type: uuid, from: $key}
      - {name: untagged, type: numeric, from: Decimal}
      - {name: spelled, type: numeric, from: DecimalText}
      - {name: tagged, type: numeric, from: Number}
      - {name: big, type: numeric, from: Big}
      - {name: ref, type: uuid, from: UUID}
      - {name: addr, type: text, from: AddrText}
      - {name: optional, type: bigint, from: Nullable}
      - {name: cents, type: bigint, from: JSON}
      - {name: due, type: timestamptz, from: Day}
`

// pathRig is a grid with a unit and an HTTP port.
type pathRig struct {
	g              *grid.Grid
	port           *web.Server
	samples, sagas *grid.Space[sample]
	echo           processingunit.Method[sample, sample]
	finished       chan sample // the value at the last step of a saga
}

func openRig(t *testing.T) *pathRig {
	t.Helper()
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 2, Sinks: sinkkinds.All("")})
	if err != nil {
		t.Fatal(err)
	}
	r := &pathRig{g: g, echo: processingunit.Method[sample, sample]{Unit: "paths", Name: "echo"}, finished: make(chan sample, 1)}
	if r.port, err = web.New(web.Config{Grid: g}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(r.port.Close(), g.Close()); err != nil {
			t.Error(err)
		}
	})
	u := processingunit.New("paths")
	r.samples, r.sagas = processingunit.Space[sample](u, "samples"), processingunit.Space[sample](u, "sagas")
	r.echo.Handle(u, func(_ context.Context, tx *grid.Tx, request sample) (sample, error) {
		if err := r.samples.In(tx).Write(request); err != nil {
			return sample{}, err
		}
		return r.samples.In(tx).Read(request.ID)
	})
	processingunit.Claim(u, r.sagas, processingunit.Steps(
		processingunit.Step[sample]{Name: "first", Do: func(context.Context, *processingunit.Job[sample]) error { return nil }},
		processingunit.Step[sample]{Name: "last", Do: func(ctx context.Context, j *processingunit.Job[sample]) error {
			err := j.Done(ctx, nil)
			r.finished <- j.Value
			return err
		}},
	), processingunit.WorkOptions{Workers: 1})
	if err := u.Deploy(t.Context(), g); err != nil {
		t.Fatal(err)
	}
	return r
}

// request sends JSON to the HTTP port and returns the answer, or the member of it that is named.
func (r *pathRig) request(t *rapid.T, method, path, body, member string) string {
	w, q := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, strings.NewReader(body))
	q.Header.Set("Content-Type", "application/json")
	r.port.ServeHTTP(w, q)
	if member == "" && w.Code < http.StatusMultipleChoices {
		return w.Body.String()
	}
	var answer map[string]json.RawMessage
	if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil || w.Code >= http.StatusMultipleChoices {
		t.Fatalf("%s %s %s: %d %s", method, path, body, w.Code, w.Body)
	}
	return string(answer[member])
}

// mustName fails unless an error is a refusal that names a field.
func mustName(t *rapid.T, err error, field string) {
	if !errors.Is(err, grid.ErrInvalid) && !errors.Is(err, grid.ErrWrongKind) || !strings.Contains(err.Error(), `"`+field) {
		t.Fatalf("%v does not refuse the field %s", err, field)
	}
}

// drawSample draws each field of a sample, and leaves those zero that are refused by name.
func drawSample(t *rapid.T, id uuid.UUID) (s sample, refused int) {
	drawn := drawType(t, allLeaves, allOptions, 3)
	drawnType.Store(&drawn)
	for f, x := range reflect.ValueOf(&s).Elem().Fields() {
		if f.Name == "Drawn" {
			s.Drawn.V = reflect.New(drawn).Interface()
			drawValue(t, reflect.ValueOf(s.Drawn.V).Elem())
		} else {
			drawValue(t, x)
		}
		if _, err := grid.Marshal(&s); err != nil {
			mustName(t, err, f.Name)
			x.SetZero()
			refused++
		}
	}
	s.ID = id
	return s, refused
}

// A drawn value comes back equal from every path that takes one, or is refused with the name of its field.
func TestValuesComeBackOnEveryPath(t *testing.T) {
	r := openRig(t)
	var written []sample
	refused, found := 0, 0
	checkSeeded(t, func(t *rapid.T) {
		ctx := t.Context()
		in, n := drawSample(t, uuid.UUID{1, byte(len(written) >> 8), byte(len(written))})
		written, refused = append(written, in), refused+n
		equal := func(path string) func(sample, error) {
			return func(out sample, err error) {
				if err != nil || !same(reflect.ValueOf(in), reflect.ValueOf(out)) {
					t.Fatalf("%s:\n%+v (%#v) comes back as\n%+v (%#v), %v", path, in, in.Drawn.V, out, out.Drawn.V, err)
				}
			}
		}
		stored := func(path string, err error) {
			out, failed := r.samples.Read(ctx, in.ID)
			equal(path)(out, errors.Join(err, failed))
		}
		equal("handler")(r.echo.Call(ctx, r.g, in))
		_, err := r.samples.Write(ctx, in)
		stored("write", err)
		stored("update", r.samples.Update(ctx, in.ID, func(*sample) error { return nil }))

		entry := "/v1/spaces/samples/entries/" + in.ID.String()
		text := r.request(t, http.MethodGet, entry, "", "")
		text = r.request(t, http.MethodPost, "/v1/units/paths/echo", fmt.Sprintf(`{"key":%q,"request":%s}`, in.ID, text), "response")
		r.request(t, http.MethodPut, entry, text, "")
		stored("JSON", nil)

		parts := []grid.ChangePart{grid.OrCreate()}
		for f, x := range reflect.ValueOf(in).Fields() {
			if f.Name != "ID" {
				parts = append(parts, grid.Set(f.Name, x.Interface()))
			}
		}
		_, err = r.samples.Delete(ctx, in.ID)
		_, failed := r.samples.Change(ctx, in.ID, parts...)
		stored("change", errors.Join(err, failed))
		found += r.filterByEachField(t, in)

		if _, err := r.sagas.Write(ctx, in); err != nil {
			t.Fatal(err)
		}
		select {
		case out := <-r.finished:
			equal("job and saga")(out, nil)
		case <-time.After(time.Minute):
			t.Fatal("the saga does not end")
		}
	})
	if fields := len(written) * reflect.TypeFor[sample]().NumField(); refused == 0 || refused > fields/4 || found < fields/2 {
		t.Errorf("of %d fields %d were refused and %d found by a filter", fields, refused, found)
	}
	if !t.Failed() {
		t.Run("PostgreSQL", func(t *testing.T) { r.checkSink(t, written) })
	}
}

// filterByEachField checks that each field's value finds its entry, and that an aggregate gives the number
// back. It returns how many fields were not refused.
func (r *pathRig) filterByEachField(t *rapid.T, in sample) (found int) {
	ctx, own := t.Context(), grid.Template{"ID": in.ID}
	value, _ := grid.Marshal(in) // it was stored
	for f, x := range reflect.ValueOf(in).Fields() {
		if field, _ := msgp.Field(value, f.Name); field == nil || msgp.KindOf(field) == msgp.Nil {
			continue
		}
		_, err := r.samples.ReadMatch(ctx, grid.Where(`"`+f.Name+`" = ?`, x.Interface()).And(own), grid.ReadOptions{})
		if err != nil {
			mustName(t, err, f.Name)
			continue
		}
		found++
		_, matched := r.samples.ReadMatch(ctx, grid.Template{"ID": in.ID, f.Name: x.Interface()}, grid.ReadOptions{})
		_, differs := r.samples.ReadMatch(ctx, grid.Where(`"`+f.Name+`" <> ?`, x.Interface()).And(own), grid.ReadOptions{})
		if matched != nil || !errors.Is(differs, grid.ErrNotFound) {
			t.Fatalf("%s = %v: a template gives %v, the opposite condition %v", f.Name, x, matched, differs)
		}
	}
	sums, err := r.samples.Aggregate(ctx, grid.Template{"ID": in.ID.String()}, grid.Sum("Number"))
	if err != nil || !decimal.RequireFromString(fmt.Sprint(sums.Rows[0].Values[0])).Equal(in.Number) {
		t.Fatalf("the sum of %v is %v, %v", in.Number, sums, err)
	}
	return found
}

// checkSink compares the rows of a PostgreSQL sink with the samples.
func (r *pathRig) checkSink(t *testing.T, samples []sample) {
	t.Helper()
	server := postgrestest.Shared{Settings: []string{"fsync = off"}}
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	dsn := server.Server(t).NewDatabase(t)
	t.Setenv("SAMPLES_DSN", dsn)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := r.g.AddSink(ctx, grid.SinkDefinition{Name: "pg", Kind: sinkkinds.Postgres, Spaces: []string{"samples"}, Config: sinkSettings})
	if err := errors.Join(err, r.g.FlushSink(ctx, "pg"), r.g.RemoveSink(ctx, "pg")); err != nil {
		t.Fatal(err)
	}
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(ctx)
	for i := range samples {
		in, out := &samples[i], sample{}
		var large, addr string
		var due time.Time
		err := conn.QueryRow(ctx, "SELECT untagged::text, spelled::text, tagged::text, big::text, ref::text, coalesce(addr, ''), optional, cents, due FROM samples WHERE id = $1", in.ID.String()).
			Scan(&out.Decimal, &out.DecimalText, &out.Number, &large, &out.UUID, &addr, &out.Nullable, &out.JSON.cents, &due)
		if err = errors.Join(err, out.AddrText.UnmarshalText([]byte(addr))); err != nil || !out.Decimal.Equal(in.Decimal) || !out.DecimalText.Equal(in.DecimalText) ||
			!out.Number.Equal(in.Number) || large != in.Big.String() || out.UUID != in.UUID || out.AddrText != in.AddrText || out.Nullable != in.Nullable ||
			out.JSON != in.JSON || due.UnixMicro() != time.Time(in.Day).UnixMicro() {
			t.Fatalf("%+v is the row %+v, %s, %v: %v", in, out, large, due, err)
		}
	}
}

// For drawn struct types, a mutation stores what a write stores, a filter looks for that, and a merge changes
// nothing but the fields that the type lacks.
func TestDrawnTypesInMutationsAndFilters(t *testing.T) {
	checkSeeded(t, func(t *rapid.T) {
		for range 10 {
			tag := fmt.Sprintf("grid:%q", "v"+allOptions[drawIndex(t, len(allOptions))])
			entry := reflect.StructOf([]reflect.StructField{{Name: "V", Type: drawType(t, allLeaves, allOptions, 2), Tag: reflect.StructTag(tag)}})
			in := reflect.New(entry).Elem()
			drawValue(t, in)
			checkDrawn(t, in)
		}
	})
}

func checkDrawn(t *rapid.T, in reflect.Value) {
	written, err := gocodec.Marshal(in.Interface())
	if err != nil {
		mustName(t, err, "v")
		return
	}
	plan, out := gocodec.For(in.Type()), reflect.New(in.Type())
	if err := gocodec.Unmarshal(written, out.Interface()); err != nil || !same(in, out.Elem()) {
		t.Fatalf("%#v is read as %#v, %v", in, out.Elem(), err)
	}
	newer, _ := msgp.SetField(nil, written, "extra", msgp.AppendBool(nil, true))
	if merged, err := plan.Merge(newer, written); !bytes.Equal(merged, newer) {
		t.Fatalf("%#v is merged into % x, %v; want % x", in, merged, err, newer)
	}
	field, _ := msgp.Field(written, "v")
	if field == nil || msgp.KindOf(field) == msgp.Nil {
		return
	}
	a, err := gocodec.NewArgument(in.Field(0).Interface())
	m := space.Mutation{Code: space.MutSet, Field: "v"}
	if err == nil {
		_, err = plan.Check(&m, a)
	}
	if err != nil || !bytes.Equal(m.Arg, field) {
		t.Fatalf("%#v is set as % x, %v; written as % x", in, m.Arg, err, field)
	}
	if values, err := plan.Compared([]string{"v"}, "=", a); err != nil {
		mustName(t, err, "v")
	} else if !bytes.Equal(values[0], field) {
		t.Fatalf("%#v is looked for as % x; written as % x", in, values, field)
	}
}
