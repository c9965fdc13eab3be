package integration_test

import (
	"database/sql"
	"math/big"
	"strings"
	"testing"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

type limitedNumbers struct {
	Plain    decimal.Decimal           `grid:"plain"`
	Declared *decimal.Decimal          `grid:"declared,decimal"`
	Text     decimal.Decimal           `grid:"text,text"`
	Maybe    sql.Null[decimal.Decimal] `grid:"maybe,nullable"`
	Ratio    *big.Rat                  `grid:"ratio"`
	List     []decimal.Decimal         `grid:"list"`
	Document struct {
		Lines  []struct{ Amount decimal.Decimal }
		Commit string
	} `grid:"document,json"`
}

// No decoder gives a number a huge exponent: not that of stored entries and requests, and not that of typed routes. Text that
// only looks like such a number stays text.
func TestEveryDecoderLimitsExponents(t *testing.T) {
	decoders := map[string]func(text string, v *limitedNumbers) error{
		"an entry or a request": func(text string, v *limitedNumbers) error {
			b, err := msgp.FromJSON(nil, []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			return grid.Unmarshal(b, v)
		},
		"a typed route": func(text string, v *limitedNumbers) error {
			if err := gocodec.UnmarshalPlainJSON([]byte(text), v, true); err != nil {
				return err
			}
			return nil
		},
	}
	for name, decode := range decoders {
		for _, form := range []string{
			`{"plain":"N"}`, `{"declared":"N"}`, `{"text":"N"}`, `{"maybe":"N"}`, `{"ratio":"N"}`, `{"list":["1","N"]}`,
			`{"document":{"Lines":[{"Amount":"N"}]}}`,
		} {
			for number, fits := range map[string]bool{"1e999": true, "1e1000": false, "-1.5E-999999999": false} {
				text := strings.Replace(form, `"N"`, `"`+number+`"`, 1)
				if err := decode(text, new(limitedNumbers)); (err == nil) != fits || err != nil && !strings.Contains(err.Error(), "exponent") {
					t.Errorf("%s, %s: %v", name, text, err)
				}
			}
		}
		if err := decode(`{"plain":{"$bytes":"f////wIB"}}`, new(limitedNumbers)); err == nil {
			t.Errorf("%s: a binary decimal has the exponent 2^31-1", name)
		}
		var v limitedNumbers
		if err := decode(`{"document":{"Commit":"12e45678"}}`, &v); err != nil || v.Document.Commit != "12e45678" {
			t.Errorf("%s: the text is %q, %v", name, v.Document.Commit, err)
		}
	}
	if _, err := grid.Marshal(limitedNumbers{Plain: decimal.New(1, 1000)}); err == nil {
		t.Error("a decimal is stored that cannot be read")
	}
}
