package integration_test

import (
	"database/sql"
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/schema"
)

type (
	describedLine struct {
		SKU   string          `grid:"sku"`
		Parts []describedLine `grid:"parts"`
	}
	DescribedBase struct {
		Note string `grid:"note"`
	}
	describedLoop []describedLoop
	described     struct {
		*DescribedBase
		ID      int64                    `grid:"id,key"`
		Ratio   float32                  `grid:"ratio,omitempty"`
		Price   decimal.Decimal          `grid:"price,decimal"`
		Untyped decimal.Decimal          `grid:"untyped"`
		Addr    netip.Addr               `grid:"addr,text"`
		At      time.Time                `grid:"at"`
		Day     time.Time                `grid:"day,date"`
		Data    []byte                   `grid:"data"`
		Maybe   sql.NullBool             `grid:"maybe,nullable"`
		Next    *describedLine           `grid:"next"`
		Lines   map[string]describedLine `grid:"lines"`
		ByID    map[int]string           `grid:"by_id"`
		Loop    describedLoop            `grid:"loop"`
		Skipped string                   `grid:"-"`
	}
)

// fits reports whether decoded JSON has a type.
func fits(s *schema.Schema, t *schema.Type, v any) bool {
	if v == nil || t.Kind == schema.Any {
		return t.Nullable || t.Kind == schema.Any
	}
	switch v := v.(type) {
	case bool:
		return t.Kind == schema.Bool
	case float64:
		return t.Kind == schema.Number || t.Kind == schema.Int && v == float64(int64(v))
	case string:
		return t.Kind == schema.String || t.Kind == schema.Decimal || t.Kind == schema.Date || t.Kind == schema.TimeText
	case []any:
		ok := t.Kind == schema.List
		for _, x := range v {
			ok = ok && fits(s, t.Elem, x)
		}
		return ok
	}
	members, ok := v.(map[string]any), true
	switch t.Kind {
	case schema.Map:
		for _, x := range members {
			ok = ok && fits(s, t.Elem, x)
		}
		return ok
	case schema.Struct:
		known := 0
		for _, f := range s.Structs[t.Struct].Fields {
			x, has := members[f.Name]
			if ok = ok && (has && fits(s, &f.Type, x) || !has && !f.Required); has {
				known++
			}
		}
		return ok && known == len(members)
	}
	return len(members) == 1 && members["$"+string(t.Kind)] != nil
}

// A request that follows its schema is decoded, and what is encoded follows the schema of responses.
func TestSchemasDescribeTheJSONOfPorts(t *testing.T) {
	const request = `{"note":"n","id":7,"ratio":0.5,"price":"12.50","untyped":"1.5","addr":"127.0.0.1","at":"2026-01-02T03:04:05Z","day":"2024-02-29",
		"data":{"$bytes":"aGk="},"maybe":true,"next":{"sku":"a","parts":[{"sku":"b"}]},"lines":{"x":{"sku":"c"}},"by_id":{"$map":[[1,"a"]]},"loop":[[]]}`
	in, out := gocodec.RequestSchema(reflect.TypeFor[described](), "id"), gocodec.ResponseSchema(reflect.TypeFor[described]())
	check := func(s *schema.Schema, text []byte, want bool) {
		t.Helper()
		var v any
		if err := json.Unmarshal(text, &v); err != nil || fits(s, &s.Root, v) != want {
			t.Errorf("%s fits: %t, want %t (%v)", text, !want, want, err)
		}
	}
	check(&in, []byte(request), true)
	for _, wrong := range []string{`{"note":"no key"}`, `{"id":"7"}`, `{"id":7,"price":1}`, `{"id":7,"Skipped":""}`, `{"id":7,"next":{"parts":[1]}}`} {
		check(&in, []byte(wrong), false)
	}
	var full described
	b, err := msgp.FromJSON(nil, []byte(request))
	if err == nil {
		err = gocodec.Unmarshal(b, &full)
	}
	if err != nil || full.Untyped.String() != "1.5" || full.At.Unix() != 1767323045 {
		t.Fatalf("%+v, %v", full, err)
	}
	for _, v := range []described{{}, full} {
		if b, err = gocodec.Marshal(v); err == nil {
			b, err = msgp.AppendJSON(nil, b)
		}
		if err != nil {
			t.Fatal(err)
		}
		check(&out, b, true)
	}
}

// An unknown field is found at any depth, with the nearest name.
func TestRefuseUnknown(t *testing.T) {
	for request, want := range map[string]string{
		`{"id":1,"note":"n","lines":{"any name":{"sku":"a"}},"next":null,"at":"2026-01-02T03:04:05Z"}`: "",
		`{"prise":"1"}`:                     `unknown field "prise" (did you mean "price"?)`,
		`{"next":{"parts":[{},{"sk":""}]}}`: `field "next.parts.1": unknown field "sk" (did you mean "sku"?)`,
		`{"lines":{"x":{"quantity":1}}}`:    `field "lines.x": unknown field "quantity" (choose from sku, parts)`,
	} {
		var v described
		b, err := msgp.FromJSON(nil, []byte(request))
		if err == nil {
			err = gocodec.Unmarshal(b, &v)
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := gocodec.RefuseUnknown(b, &v); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", request, err, want)
		}
	}
}
