package pgtable_test

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
)

var ruledTypes = []string{
	"bool", "int2", "int4", "int8", "numeric(3)", "numeric(4,2)", "numeric", "real", "float8", "text", "varchar(3)", "char(3)", "citext", "bytea", "uuid",
	"date", "timestamp", "timestamptz(3)", "time", "json", "jsonb", "inet", "mood",
}

// typedTexts are what a visitor may type. A rule decides each as the server does, unless it is in stricter.
var typedTexts = []string{
	"", " ", "x", "a\x00", "\xff", "äöü", "abcd", "abc  ", "0", "-1", "1.005", "99.994", "99.995", "999.5", "1e2", "32768", "2147483648", "9223372036854775808", "1e39", "1e-50",
	"1e999", "1e-999", "NaN", "Infinity", "true", "no", "ok", "OK", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "a0eebc99", "2024-02-29", "2023-02-29", "0000-01-01",
	"4714-01-01 BC", "0044-03-15 BC", "5874898-01-01", "infinity", "2024-01-02 03:04:05", "2024-01-02T03:04:05.123456789Z", "2024-01-02 25:00", "0000-01-01 00:00:00+00",
	"12345-01-01 00:00:00+00", "12345-02-29 00:00:00", "294277-01-01 00:00:00+00", "0044-03-15 12:00:00.5+00 BC", "4714-01-01 00:00:00 BC", "2023-02-29 00:00:00+00",
	"09:00", "24:00:00", "24:00:01", "192.0.2.1", "192.0.2.1/33", "192.0.2", "192.0.2/24", "192.0/24", "010.0.2.1.", "256.0.0.1", "192.0.2.1/", "::1", "::ffff:192.0.2.1/128",
	"fe80::1%eth0", "1::2::3", "::/08", `{"a": 1}`, `{"a": "\u0000"}`, `"\ud800"`, `"\ud83d\ude00"`, `"\ude00"`, `"\\u0000"`, "[1e200000]", "[1,]",
	"{}", "{1,2}", `{ 1 , "2", null }`, "{{1},{1,2}}", "{{1},{2}}", "{1,{2}}", "{1,}", "{,}", "[0:1]={7,8}", "[0:2]={7,8}", `{"a\"b", c d}`, "{1}x", `{"\\x00"}`,
}

// stricter reports whether a rule may refuse a value that the server would take in another meaning or in a spelling that no program writes,
// one with more digits than a decimal has, or a document in which the sink would replace bytes.
func stricter(typ string, v []byte) bool {
	text, _, err := msgp.ReadString(v)
	timed := strings.HasPrefix(typ, "time") || strings.HasPrefix(typ, "date")
	if strings.HasPrefix(typ, "json") && bytes.HasSuffix(v, []byte("\xa1\xff")) || strings.HasPrefix(typ, "numeric") && bytes.HasSuffix(v, []byte("999")) {
		return true
	}
	return err == nil && (timed && string(text) != "infinity" || strings.HasSuffix(typ, "[]") && !strings.HasPrefix(typ, "text") && !strings.HasPrefix(typ, "int"))
}

// A rule accepts no value that the sink or the server would refuse, by itself, in an array or in a document. It accepts the others.
func TestRulesAgreeWithTheServer(t *testing.T) {
	var columns []string
	for i, typ := range ruledTypes {
		columns = append(columns, fmt.Sprintf("s%d %s, a%[1]d %s[]", i, typ))
	}
	conn := connect(t, "CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('ok', 'x'); CREATE TABLE t ("+strings.Join(columns, ", ")+`);
		CREATE FUNCTION takes(name text, typ text, v text) RETURNS bool LANGUAGE plpgsql AS $$
		BEGIN EXECUTE format('INSERT INTO t (%I) VALUES ($1::%s)', name, typ) USING v; RETURN true; EXCEPTION WHEN others THEN RETURN false; END $$`)
	values, changed := typedValues()
	for _, c := range must(pgtable.Describe(t.Context(), conn, "t")).Columns {
		checker := must(must(sqlrule.NewSet([]sqlrule.Rule{{Kind: sqlrule.Value, Fields: []string{"v"}, Text: c.Type.Rule()}})).Checker())
		all := slices.Concat(values, changed)
		for i, taken := range takenBy(t, conn, &c, all) {
			refusal := checker.Violation(nil, nil, append(msgp.AppendString(msgp.AppendMapHeader(nil, 1), "v"), all[i]...))
			scalar, _, _ := msgp.ReadArrayHeader(all[i])
			element := all[i][min(scalar, 1):]
			if refusal == nil && !taken || refusal != nil && taken && i < len(values) && !stricter(c.Type.Name, all[i]) && !stricter(strings.TrimSuffix(c.Type.Name, "[]"), element) {
				t.Errorf("%s: the server takes %q: %t; the rule says %v", c.Type.Name, all[i], taken, refusal)
			}
		}
	}
}

// typedValues returns typedTexts and other values in several containers, and then texts with one byte changed.
func typedValues() (values, changed [][]byte) {
	scalars := []any{nil, true, 0, 1, -40000, int64(math.MaxInt64), uint64(math.MaxUint64), 0.5, 1e300, 1e-300, math.Inf(-1), []byte{}, make([]byte, 16), time.Time{}, time.Date(2024, 1, 2, 3, 4, 5, 6, time.UTC)}
	for _, text := range typedTexts {
		scalars = append(scalars, text)
	}
	for _, v := range scalars {
		one := must(msgp.AppendValue(nil, v))
		values = append(values, one, append(msgp.AppendArrayHeader(nil, 1), one...), append(msgp.AppendString(msgp.AppendMapHeader(nil, 1), "a"), one...),
			append(msgp.AppendString(msgp.AppendMapHeader(nil, 1), "$json"), one...))
	}
	for _, list := range []string{`[]`, `[[1],[2]]`, `[[1],[1,2]]`, `[1,[2]]`, `[[1],null]`, `[[1],[]]`, `[[[[[[1]]]]]]`, `[[[[[[[1]]]]]]]`, `{"\u0000":1}`} {
		values = append(values, must(msgp.FromJSON(nil, []byte(list))))
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		const typed = `0159.:/-+eE{}[],"\ afZ`
		text := typedTexts[random.IntN(len(typedTexts))]
		at := random.IntN(len(text) + 1)
		v := msgp.AppendString(nil, text[:at]+string(typed[random.IntN(len(typed))])[:random.IntN(2)]+text[min(at+random.IntN(2), len(text)):])
		changed = append(changed, v, append(msgp.AppendArrayHeader(nil, 1), v...))
	}
	return values, changed
}

// takenBy reports for each value whether the sink converts it and the column stores it.
func takenBy(t *testing.T, conn *pgx.Conn, c *pgtable.Column, values [][]byte) []bool {
	taken := make([]bool, len(values))
	var texts []string
	var sent []int
	for i, v := range values {
		text, err := c.Type.AppendText(nil, v)
		if taken[i] = msgp.KindOf(v) == msgp.Nil; err == nil && !taken[i] && checkSendable(text) {
			texts, sent = append(texts, string(text)), append(sent, i)
		}
	}
	var stored []bool
	if err := conn.QueryRow(t.Context(), "SELECT ARRAY(SELECT takes($1, $2, v) FROM unnest($3::text[]) v)", c.Name, c.Type.Cast, texts).Scan(&stored); err != nil {
		t.Fatal(err)
	}
	for n, i := range sent {
		taken[i] = stored[n]
	}
	return taken
}

func checkSendable(text []byte) bool {
	return strings.ToValidUTF8(string(text), "\x00") == string(text) && !slices.Contains(text, 0)
}
