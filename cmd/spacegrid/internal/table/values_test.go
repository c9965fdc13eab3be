package table

import (
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// readValues reads a whole file of JSON, with a comma too many here and there.
func readValues(text string) ([]any, error) {
	file, err := Open(strings.NewReader(text), "")
	if err != nil {
		return nil, err
	}
	values, err := NewValues(file)
	if err != nil {
		return nil, err
	}
	var all []any
	for {
		text, err := values.Next()
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		var v any
		if err := json.Unmarshal(text, &v); err != nil {
			clean, _ := WithoutSpareCommas(text)
			if err := json.Unmarshal(clean, &v); err != nil {
				return nil, values.Bad(err)
			}
		}
		all = append(all, v)
	}
}

// Objects say the same in all the forms that JSON is saved in.
func TestValues(t *testing.T) {
	const lines = `{"id":1,"name":"Möwe","tags":["a","b"]}
{"id":2,"name":"the \"old\" one, [or] {two}\\"}
{"id":3,"at":{"day":5}}
`
	want, err := readValues(lines)
	if err != nil || len(want) != 3 {
		t.Fatal(want, err)
	}
	indented, err := json.MarshalIndent(want, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	array := "[" + strings.ReplaceAll(strings.TrimSpace(lines), "\n", ",") + "]"
	objects := strings.NewReplacer("\n  {", "\n{", "\n  },", "\n}", "\n  }", "\n}").Replace(strings.Trim(string(indented), "[]"))
	for name, text := range map[string]string{
		"an array":                    array,
		"an array of lines":           "[\n" + strings.Replace(strings.ReplaceAll(lines, "}\n", "},\n"), "},\n]", "}\n]", 1) + "]\n",
		"indented":                    string(indented),
		"indented, without an array":  objects,
		"one behind another":          strings.ReplaceAll(lines, "\n", ""),
		"commas between lines":        strings.ReplaceAll(lines, "}\n", "},\n"),
		"a comma too many in objects": strings.ReplaceAll(lines, "}\n", ",}\n"),
		"and in arrays":               strings.ReplaceAll(lines, `"b"]`, `"b", ]`),
		"a block of code":             "```json\n" + string(indented) + "\n```\nThat is all.\n",
		"a block of lines":            "```\n" + lines + "```\n",
		"a comment":                   "// from the harbour office\n" + lines,
		"blank lines":                 "\n" + strings.ReplaceAll(lines, "\n", "\n  \n"),
		"a byte order mark":           "\ufeff" + lines,
		"UTF-16":                      encode(t, array, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder()),
		"Windows-1252":                encode(t, lines, charmap.Windows1252.NewEncoder()),
		"carriage returns":            strings.ReplaceAll(lines, "\n", "\r"),
	} {
		got, err := readValues(text)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	for text, want := range map[string]string{
		"id,name\n1,Gull\n":          "--format csv",
		`[{"id":1},{"id":2}`:         "behind row 2: the array is never closed",
		"[\n{\"id\":1},\n{\"id\":}]": "row 2: line 3: ",
		"{\"id\":1}\n{\"id\":\n":     "row 2: ",
		"<html><body>":               "web page",
	} {
		if _, err := readValues(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// Values are the same however they are laid out.
func TestValuesLaidOut(t *testing.T) {
	for seed := range sweeptest.Count(uint64(300)) {
		r := rand.New(rand.NewPCG(seed, 2))
		var want []any
		for range 1 + r.IntN(6) {
			want = append(want, map[string]any{"v": randomJSON(r, 3), "n": float64(r.IntN(9))})
		}
		var text strings.Builder
		array, indent := r.IntN(2) == 0, r.IntN(2) == 0
		if array {
			text.WriteString(pick(r, "[", "[\n", " [ "))
		}
		for i, v := range want {
			var out []byte
			var err error
			if indent {
				out, err = json.MarshalIndent(v, "", pick(r, " ", "\t"))
			} else {
				out, err = json.Marshal(v)
			}
			if err != nil {
				t.Fatal(err)
			}
			text.Write(out)
			if array && i < len(want)-1 {
				text.WriteString(pick(r, ",", ", ", ",\r\n"))
			} else if !array {
				text.WriteString("\n")
			}
		}
		if array {
			text.WriteString(pick(r, "]", ",]", "\n]\n"))
		}
		if got, err := readValues(text.String()); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: %s\nsays %v, %v", seed, text.String(), got, err)
		}
	}
}

func randomJSON(r *rand.Rand, depth int) any {
	switch r.IntN(3 + min(depth, 2)) {
	case 0:
		return pick(r, "", `"`, `\`, "},{", "[", "a,", "ü\n", "```")
	case 1:
		return float64(r.IntN(1000)) / 8
	case 2:
		return r.IntN(2) == 0
	case 3:
		list := make([]any, r.IntN(3))
		for i := range list {
			list[i] = randomJSON(r, depth-1)
		}
		return list
	}
	m := map[string]any{}
	for range r.IntN(3) {
		m[pick(r, "a", "b ", `c"`)] = randomJSON(r, depth-1)
	}
	return m
}

// An object may hold the list that was meant, if it holds one.
func TestListIn(t *testing.T) {
	for text, want := range map[string]string{
		`{"n":2,"rows":[{"id":1},{"id":2}]}`: "rows",
		`{"a":[{"id":1}],"b":[{"id":2}]}`:    "",
		`{"tags":["a","b"],"none":[]}`:       "",
		`[{"id":1}]`:                         "",
	} {
		if got := ListIn([]byte(text)); got != want {
			t.Errorf("%s: %q", text, got)
		}
	}
}

// What other programs write for JSON is told by its look.
func TestMalformed(t *testing.T) {
	refused := errors.New("refused")
	for text, want := range map[string]string{`{'a': None}`: "json.dumps", `{"a":NaN}`: "null", `{"a":-Infinity}`: "null", `{"a"}`: "refused"} {
		if err := Malformed([]byte(text), refused); !errors.Is(err, refused) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// A number that loses digits is found, and none that a program printed from a float.
func TestRounded(t *testing.T) {
	for text, want := range map[string]string{
		`{"x":[1,-12345678901234567.89]}`: "-12345678901234567.89",
		`9007199254740993.0`:              "9007199254740993.0",
		`[0.30000000000000004,0.10000000000000001,1.7976931348623157E+308]`: "",
		`[18446744073709551615,12.500000000000000000,0.000000000000000000]`: "",
		`{"a\"12345678901234567.89":"12345678901234567.89"}`:                "",
	} {
		if got := Rounded([]byte(text)); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
