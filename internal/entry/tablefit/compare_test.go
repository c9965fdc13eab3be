package tablefit

import (
	"database/sql"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/shopspring/decimal"
)

// Each Go type fits exactly the columns whose values it reads and writes. The tag fits lists them.
func TestTypes(t *testing.T) {
	type everything struct {
		A bool            `fits:"bool jsonb"`
		B int32           `fits:"int4 jsonb"`
		C *int            `fits:"int4 int8 jsonb"`
		D float32         `fits:"float4 jsonb"`
		E float64         `fits:"float4 float8 jsonb"`
		F string          `fits:"numeric text uuid date time jsonb"`
		G []byte          `fits:"bytea"`
		H time.Time       `fits:"timestamp"`
		I time.Time       `fits:"date" grid:",date"`
		J decimal.Decimal `fits:"numeric" grid:",decimal=8:2"`
		K decimal.Decimal `fits:"numeric bytea"`
		L uuid.UUID       `fits:"uuid bytea"`
		M uuid.UUID       `fits:"text uuid date time" grid:",text"`
		N netip.Addr      `fits:"bytea"`
		O sql.NullInt32   `fits:"int4 jsonb" grid:",nullable"`
		P sql.NullInt32   `fits:"jsonb"`
		Q [][]int64       `fits:"jsonb int8[]"`
		R []int16         `fits:"jsonb"`
		S any             `fits:"bool int4 int8 float4 float8 numeric text uuid date time timestamp bytea jsonb int8[]"`
	}
	columns := []Column{
		{Type: "bool", Kind: Bool}, {Type: "int4", Kind: Int, Bits: 32}, {Type: "int8", Kind: Int, Bits: 64},
		{Type: "float4", Kind: Float, Bits: 32}, {Type: "float8", Kind: Float, Bits: 64}, {Type: "numeric", Kind: Decimal},
		{Type: "text", Kind: Text}, {Type: "uuid", Kind: UUID}, {Type: "date", Kind: Date}, {Type: "time", Kind: TimeOfDay},
		{Type: "timestamp", Kind: Time}, {Type: "bytea", Kind: Bytes}, {Type: "jsonb", Kind: Document},
		{Type: "int8[]", Kind: Int, Bits: 64, Array: true}, {Type: "composite"},
	}
	goType := reflect.TypeFor[everything]()
	for i, f := range Describe(goType).Fields {
		var fits []string
		for _, c := range columns {
			c.Name = f.Name
			if Compare(&Struct{Fields: []Field{f}}, "t", &Table{Columns: []Column{c}}, true) == nil {
				fits = append(fits, c.Type)
			}
		}
		if want := goType.Field(i).Tag.Get("fits"); strings.Join(fits, " ") != want {
			t.Errorf("%s %s fits %v, want %s", f.GoName, f.GoType, fits, want)
		}
	}
}

// A renamed field fits either name, an optional one none, and only a struct that is written needs the required columns.
func TestNames(t *testing.T) {
	type row struct {
		ID    int64  `grid:"id,key,auto"`
		Buyer string `grid:"customer,was=buyer"`
		Note  string `grid:"note,optional"`
		Cache string `grid:"-"`
	}
	s := Describe(reflect.TypeFor[row]())
	id := Column{Name: "id", Kind: Int, Bits: 64, Sequence: true}
	text := func(name string) Column { return Column{Name: name, Kind: Text, Required: true} }
	for name, c := range map[string]struct {
		columns []Column
		writes  bool
		want    []string
	}{
		"before":      {[]Column{id, text("buyer")}, true, nil},
		"after":       {[]Column{id, text("customer"), text("note")}, true, nil},
		"neither":     {[]Column{id, text("client")}, true, []string{"has no column customer", "no field for column client"}},
		"only read":   {[]Column{id, text("buyer"), text("more")}, false, nil},
		"no sequence": {[]Column{{Name: "id", Kind: Int, Bits: 64}, text("buyer")}, true, []string{"has no sequence"}},
	} {
		if got := Compare(&s, "t", &Table{Columns: c.columns, Key: []string{"id"}}, c.writes); !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
