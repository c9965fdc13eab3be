package typed

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// The key of a struct is the one that its whole layout spells.
func TestKeyOfAStruct(t *testing.T) {
	type line struct {
		Order int    `grid:"order,key"`
		Note  string `grid:"note,index"`
		SKU   string `grid:"sku,key"`
	}
	type routed struct {
		Shop string    `grid:"shop,key,routing"`
		Day  time.Time `grid:"day,key"`
		Paid bool      `grid:"paid,key"`
	}
	day := time.Date(2026, time.December, 24, 9, 0, 0, 0, time.UTC)
	for want, v := range map[string]any{`7:a\:b`: line{7, "", "a:b"}, `{north}2026-12-24T09\:00\:00Z:true`: routed{"north", day, true}} {
		l, unfit := layoutOf(reflect.TypeOf(v))
		fields, err := gocodec.Marshal(v)
		if err := errors.Join(unfit, err); err != nil {
			t.Fatal(err)
		}
		whole, _ := l.spell(&space.Definition{}, fields)
		if got, err := Key(v); string(got) != want || string(whole) != want || err != nil {
			t.Errorf("the key of %+v is %q, and %q by its layout, want %q: %v", v, got, whole, want, err)
		}
	}
	if got, err := Key(Keys{day, true}); string(got) != `2026-12-24T09\:00\:00Z:true` || err != nil {
		t.Errorf("a time and a boolean spell %q: %v", got, err)
	}
	type single struct {
		ID int `grid:"id,key"`
	}
	for _, v := range []any{single{1}, Keys{day.AddDate(8000, 0, 0), 1}} {
		if got, err := Key(v); !errors.Is(err, space.ErrInvalid) {
			t.Errorf("%+v is the key %q: %v", v, got, err)
		}
	}
}
