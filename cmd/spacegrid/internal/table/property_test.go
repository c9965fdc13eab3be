package table

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// form is one way to save a table.
type form struct {
	separator string
	end       string
	encoding  int // UTF-8, with a mark, UTF-16, Windows-1252
	decimal   string
	thousands string
	date      string // a layout
	truths    [2]string
	quoteAll  bool
	absent    string // in place of a number, a day or a truth that is none
	title     bool
	blanks    bool
	trailing  bool // a separator behind each row
	spaced    bool // a space behind separators
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func randomForm(r *rand.Rand) form {
	f := form{
		separator: pick(r, ",", ";", "\t", "|"), end: pick(r, "\n", "\r\n", "\r"), encoding: r.IntN(4),
		decimal: pick(r, ".", ","), thousands: pick(r, "", "", "mark", "\u00a0", "'"),
		date:   pick(r, time.DateOnly, "02.01.2006", "1/2/2006", "02/01/2006", "2006/01/02", "2 Jan 2006"),
		truths: pick(r, [2]string{"true", "false"}, [2]string{"TRUE", "FALSE"}, [2]string{"t", "f"}), quoteAll: r.IntN(4) == 0,
		absent: pick(r, "", "", "n/a", "-", "#N/A"), title: r.IntN(4) == 0, blanks: r.IntN(4) == 0, trailing: r.IntN(4) == 0, spaced: r.IntN(4) == 0,
	}
	if f.thousands == "mark" {
		f.thousands = map[string]string{".": ",", ",": "."}[f.decimal]
	}
	return f
}

// cell writes a value.
func (f *form) cell(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case bool:
		if v {
			return f.truths[0]
		}
		return f.truths[1]
	case time.Time:
		return v.Format(f.date)
	case int64:
		return f.grouped(strconv.FormatInt(v, 10))
	case float64:
		whole, fraction, _ := strings.Cut(strconv.FormatFloat(v, 'f', 2, 64), ".")
		return f.grouped(whole) + f.decimal + fraction
	}
	return f.absent
}

func (f *form) grouped(digits string) string {
	sign := strings.TrimSuffix(digits, strings.TrimPrefix(digits, "-"))
	digits = digits[len(sign):]
	out := ""
	for len(digits) > 3 {
		out = f.thousands + digits[len(digits)-3:] + out
		digits = digits[:len(digits)-3]
	}
	return sign + digits + out
}

func (f *form) write(names []string, kinds []int, rows [][]any) (string, error) {
	var b strings.Builder
	line := func(cells []string) {
		for i, cell := range cells {
			if i > 0 {
				b.WriteString(f.separator)
				if f.spaced {
					b.WriteString(" ")
				}
			}
			if f.quoteAll || strings.ContainsAny(cell, f.separator+"\"\r\n") {
				cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
			}
			b.WriteString(cell)
		}
		if f.trailing {
			b.WriteString(f.separator)
		}
		b.WriteString(f.end)
	}
	if f.title {
		b.WriteString("What we have" + f.end + f.end)
	}
	line(names)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, v := range row {
			if v != nil || kinds[i] != text {
				cells[i] = f.cell(v)
			}
		}
		line(cells)
		if f.blanks {
			b.WriteString(f.end)
		}
	}
	switch f.encoding {
	case 1:
		return "\ufeff" + b.String(), nil
	case 2:
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(b.String())
	case 3:
		return charmap.Windows1252.NewEncoder().String(b.String())
	}
	return b.String(), nil
}

// The kinds of columns.
const (
	integers = iota
	fractions
	truth
	days
	text
	kindCount
)

// randomValue draws a value of a column's kind, or none.
func randomValue(r *rand.Rand, kind int) any {
	if r.IntN(8) == 0 {
		return nil
	}
	switch kind {
	case integers:
		return r.Int64N(pick[int64](r, 100, 10_000, 10_000_000)) - 50
	case fractions:
		return float64(r.Int64N(pick[int64](r, 1000, 100_000_000))-400) / 100
	case truth:
		return r.IntN(2) == 0
	case days:
		return day(1950+r.IntN(100), 1+r.IntN(12), 1+r.IntN(28))
	}
	words := []string{"Möwe", "Gull", "two, or three", `the "old" one`, "half; rest", "a|b", "Étoile du Nord", "No. 7", "5 pm", "über 30"}
	return pick(r, words...)
}

// Whatever form a table is saved in, it is read as what it was, or refused. The one
// exception is told: 1.234 among commas is what programs write.
func TestReadsOrRefuses(t *testing.T) {
	const tables = 1000
	read := 0
	for seed := range uint64(tables) {
		if t.Failed() {
			break // one is enough to look at
		}
		r := rand.New(rand.NewPCG(seed, 1))
		names, kinds := []string{"key"}, []int{text}
		for i := range 1 + r.IntN(5) {
			names, kinds = append(names, fmt.Sprintf("column %d", i+1)), append(kinds, r.IntN(kindCount))
		}
		var rows [][]any
		var want []map[string]any
		for i := range 2 + r.IntN(12) {
			row, values := []any{fmt.Sprintf("row-%d", i)}, map[string]any{}
			for _, kind := range kinds[1:] {
				v := randomValue(r, kind)
				for v == nil && i == 0 { // a column of n/a alone has no type
					v = randomValue(r, kind)
				}
				if kind == truth && i < 2 {
					v = i == 0 // nor has one of t alone
				}
				row = append(row, v)
			}
			for j, v := range row {
				if v != nil {
					values[names[j]] = v
				}
			}
			rows, want = append(rows, row), append(want, values)
		}
		f := randomForm(r)
		saved, err := f.write(names, kinds, rows)
		if err != nil {
			t.Fatal(err)
		}
		got, notes, err := readTable(saved, "", &Options{}, nil)
		if err != nil {
			continue
		}
		read++
		told := slices.ContainsFunc(notes, func(n string) bool { return strings.Contains(n, "--decimal , reads") })
		if !reflect.DeepEqual(got, want) && !told {
			t.Errorf("seed %d, %+v:\n%s\nsays\n%v\nand not\n%v\nnotes %q", seed, f, saved, got, want, notes)
		}
	}
	if read < tables/2 {
		t.Errorf("%d of %d tables are read", read, tables)
	}
}
