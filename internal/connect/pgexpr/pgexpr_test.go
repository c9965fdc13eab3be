package pgexpr_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/connect/pgexpr"
)

func column(name string) (pgexpr.Column, error) {
	c, ok := map[string]pgexpr.Column{
		"n": {Type: "integer"}, "m": {Type: "smallint"}, "big": {Type: "bigint"}, "price": {Type: "numeric"}, "open": {Type: "boolean"},
		"name": {Type: "text"}, "code": {Type: "character varying", ByteOrder: true}, "mood": {Type: `public."Mood"`}, "day": {Type: "date"},
		"at": {Type: "timestamp with time zone"}, `a "b".c`: {Type: "integer"}, "email": {Type: "public.citext"}, pgexpr.DomainValue: {Type: "integer"},
	}[name]
	if !ok {
		return c, errors.New("it is not mapped")
	}
	c.Field, c.Comparable = name, name != "email"
	if name == pgexpr.DomainValue {
		c.Field = "n"
	}
	return c, nil
}

var translations = map[string]string{
	`(n > '-1'::integer)`:                `n > -1`,
	`(VALUE >= 0)`:                       `n >= 0`,
	`((m < n) OR (NOT open))`:            `m < n or not open`,
	`(price >= (0)::numeric)`:            `decimal(price) >= decimal '0'`,
	`((n)::numeric < 0.5)`:               `n < decimal '0.5'`,
	`(name <> 'it''s'::text)`:            `name <> 'it''s'`,
	`((code)::text >= 'a'::text)`:        `code >= 'a'`,
	`(mood = 'sad'::public."Mood")`:      `mood = 'sad'`,
	`(day < '2030-01-01'::date)`:         `day < '2030-01-01'`,
	`("a ""b"".c" <> ALL (ARRAY[1, 2]))`: `"a ""b"".c" not in (1, 2)`,
	`(email IS NOT NULL)`:                `email is not null`,
	`(open IS NOT TRUE)`:                 `open is null or not open`,
	`(name !~~ '%@%'::text)`:             `name not like '%@%'`,
	`(char_length(name) <= 2)`:           `name not like '___%'`,
	`((n IS NULL) = open)`:               `n is null and open or n is not null and not open`,
	`((m + m) <= n)`:                     `m + m between -32768 and 32767 and m + m <= n`,
	`(at > '2020-01-01 10:00:00.5+00'::timestamp with time zone)`:                                  `at > ts '2020-01-01T10:00:00.5Z'`,
	`((code)::text = ANY ((ARRAY['a'::character varying, 'b'::character varying])::text[]))`:       `code in ('a', 'b')`,
	`((code)::text = ANY (ARRAY[('a'::character varying)::text, ('b'::character varying)::text]))`: `code in ('a', 'b')`,
}

// What PostgreSQL prints for simple conditions becomes the filter that says the same. The oracle compares them on drawn rows.
func TestTranslate(t *testing.T) {
	t.Parallel()
	for expression, want := range translations {
		filter, err := predicate.Parse(want)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := pgexpr.Translate(expression, column); err != nil || got.Text != filter.String() {
			t.Errorf("%s\n got %s, %v\nwant %s", expression, got.Text, err, filter)
		}
	}
}

// Whatever a filter might decide otherwise is refused, with the reason.
func TestTranslateRefuses(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]string{
		`(name > 'a'::text)`:                  "collation of column name",
		`((code)::text > name)`:               "collation of column name",
		`((name COLLATE "C") > 'a'::text)`:    "uses COLLATE",
		`(mood > 'sad'::public."Mood")`:       "order of",
		`((email)::text = 'a'::text)`:         "converts public.citext to text",
		`(email = 'a'::public.citext)`:        "does not compare column email",
		`(n OPERATOR(public.>) 0)`:            "uses OPERATOR",
		`(public.length(name) > 0)`:           "not built in",
		`(lower(name) = name)`:                "function lower",
		`(name ~ '^a'::text)`:                 "uses ~",
		`((n / 2) > 0)`:                       "uses /",
		`((big)::integer > 0)`:                "converts bigint to integer",
		`((price)::numeric(4,1) > 0.5)`:       "uses (",
		`((price * price) > 0.5)`:             "computes with numeric",
		`(price <> 'NaN'::numeric)`:           `constant "NaN"`,
		`(day < 'infinity'::date)`:            `constant "infinity"`,
		`(day < at)`:                          "compares date with timestamp",
		`(n = ANY (ARRAY[1, NULL::integer]))`: "uses NULL",
		`(n = ANY ('{1,2}'::integer[]))`:      "constant",
		`(n > ANY (ARRAY[1, 2]))`:             "uses ANY",
		`(open OR ((n + n) > 0))`:             "overflow",
		`(other > 0)`:                         "not mapped",
		`(n > 0`:                              "ends too early",
		strings.Repeat("(", 40) + "open":      "too large",
	} {
		if got, err := pgexpr.Translate(expression, column); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %q, %v; want %q", expression, got.Text, err, want)
		}
	}
}

// No text makes the parser panic, and a translation can be read again.
func FuzzTranslate(f *testing.F) {
	for expression := range translations {
		f.Add(expression)
	}
	f.Fuzz(func(t *testing.T, expression string) {
		if got, err := pgexpr.Translate(expression, column); err == nil {
			if _, err := predicate.Parse(got.Text); err != nil {
				t.Errorf("%s becomes %s: %v", expression, got.Text, err)
			}
		}
	})
}
