package table

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// begin opens a table for a test.
func begin(text, encoding string, o *Options) (*Table, error) {
	file, err := Open(strings.NewReader(text), encoding)
	if err != nil {
		return nil, err
	}
	return NewTable(file, o)
}

// readTable reads a whole table with the types that its cells tell, or those given for
// columns, and returns its notes too. It fails like an import does.
func readTable(text, encoding string, o *Options, set map[string]Type) (rows []map[string]any, notes []string, err error) {
	first, err := begin(text, encoding, o)
	if err != nil {
		return nil, nil, err
	}
	s := NewSurvey(first)
	for {
		row, err := first.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			s.Fail(err)
			continue
		}
		s.See(row)
	}
	types := make([]Type, len(first.Names))
	for i, name := range first.Names {
		types[i] = s.Guess(i)
		if t, ok := set[name]; ok {
			types[i] = t
		}
	}
	columns, err := s.Columns(types)
	if err == nil {
		err = s.Check(columns)
	}
	if err != nil {
		return nil, nil, err
	}
	second, err := begin(text, encoding, o)
	if err != nil {
		return nil, nil, err
	}
	for {
		row, err := second.Next()
		if errors.Is(err, io.EOF) {
			return rows, s.Notes(columns), nil
		}
		if err != nil {
			return nil, nil, err
		}
		values := map[string]any{}
		for i, cell := range row.Cells {
			v, ok, err := columns[i].Value(cell, row.Quoted[i])
			if err != nil {
				return nil, nil, err
			}
			if ok {
				values[columns[i].Name] = v
			}
		}
		if len(values) > 0 {
			rows = append(rows, values)
		}
	}
}

func day(y, m, d int) time.Time { return time.Date(y, time.Month(m), d, 0, 0, 0, 0, time.UTC) }

// boats is a table as programs write it, and what it says.
const boats = `id,name,harbour,built,price,afloat,remarks
1,Möwe,Kiel,2019-03-05,1234.50,true,"sleeps four, or five"
2,Étoile,Brest,1998-11-25,20.00,false,
3,Gull,Hull,2003-01-17,,true,the "old" one
4,Zander,Thun,2022-07-30,-3.25,false,leaks
`

var boatRows = []map[string]any{
	{"id": int64(1), "name": "Möwe", "harbour": "Kiel", "built": day(2019, 3, 5), "price": 1234.5, "afloat": true, "remarks": "sleeps four, or five"},
	{"id": int64(2), "name": "Étoile", "harbour": "Brest", "built": day(1998, 11, 25), "price": 20.0, "afloat": false},
	{"id": int64(3), "name": "Gull", "harbour": "Hull", "built": day(2003, 1, 17), "afloat": true, "remarks": `the "old" one`},
	{"id": int64(4), "name": "Zander", "harbour": "Thun", "built": day(2022, 7, 30), "price": -3.25, "afloat": false, "remarks": "leaks"},
}

// with returns the boats with texts in place of others: old, new, old, new, …
func with(pairs ...string) string {
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(boats, pairs[i]) {
			panic("the boats have no " + pairs[i])
		}
	}
	return strings.NewReplacer(pairs...).Replace(boats)
}

// separated returns the boats with another separator. One comma is in a cell.
func separated(by string) string {
	text := strings.ReplaceAll(boats, "four, or", "four\x00 or")
	return strings.NewReplacer(",", by, "\x00", ",").Replace(text)
}

func encode(t *testing.T, text string, as interface{ String(string) (string, error) }) string {
	t.Helper()
	out, err := as.String(text)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// A table says the same in all the forms that it is saved in.
func TestForms(t *testing.T) {
	lines := strings.SplitAfter(boats, "\n")
	utf16 := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	bare := unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	for name, text := range map[string]string{
		"as programs write it":         boats,
		"semicolons":                   separated(";"),
		"tabs":                         separated("\t"),
		"pipes":                        separated("|"),
		"a line that tells them":       "sep=;\r\n" + separated(";"),
		"the same in quotes":           "\"sep=;\"\n" + separated(";"),
		"another separator, told":      "sep=~\n" + separated("~"),
		"a byte order mark":            "\ufeff" + boats,
		"UTF-16":                       encode(t, boats, utf16.NewEncoder()),
		"UTF-16 with tabs":             encode(t, separated("\t"), utf16.NewEncoder()),
		"UTF-16 without a mark":        encode(t, boats, bare.NewEncoder()),
		"Windows-1252":                 encode(t, boats, charmap.Windows1252.NewEncoder()),
		"carriage returns, line feeds": strings.ReplaceAll(boats, "\n", "\r\n"),
		"carriage returns":             strings.ReplaceAll(boats, "\n", "\r"),
		"two kinds of line end":        strings.Replace(boats, "\n", "\r\n", 2),
		"no end of the last line":      strings.TrimSuffix(boats, "\n"),
		"spaces in the header":         with("id,name,harbour", " id , name,harbour "),
		"spaces behind separators":     strings.ReplaceAll(strings.ReplaceAll(boats, ",", ", "), ",  or", ", or"),
		"a separator behind each line": strings.ReplaceAll(boats, "\n", ",\n"),
		"separators behind rows alone": lines[0] + strings.ReplaceAll(strings.Join(lines[1:], ""), "\n", ",,\n"),
		"blank lines":                  lines[0] + "\n" + lines[1] + "   \n" + lines[2] + ",,,,,,\n" + lines[3] + lines[4] + "\n\n",
		"a title":                      "Our boats\n" + boats,
		"a title among separators":     "Our boats,,,,,,\n,,,,,,\n" + boats,
		"comments":                     "# exported in spring\n# by the harbour office\n" + boats,
		"groups of columns":            "Boat,,,,Money,,\n" + boats,
		"a block of code":              "```csv\n" + boats + "```\n",
		"the header again":             strings.Join(lines[:3], "") + lines[0] + lines[3] + lines[4],
		"days with points":             with("2019-03-05", "05.03.2019", "1998-11-25", "25.11.1998", "2003-01-17", "17.01.2003", "2022-07-30", "30.07.2022"),
		"days with slashes":            with("2019-03-05", "5/3/2019", "1998-11-25", "25/11/1998", "2003-01-17", "17/1/2003", "2022-07-30", "30/7/2022"),
		"months first":                 with("2019-03-05", "3/5/2019", "1998-11-25", "11/25/1998", "2003-01-17", "1/17/2003", "2022-07-30", "7/30/2022"),
		"years first, with slashes":    with("2019-03-05", "2019/03/05", "1998-11-25", "1998/11/25", "2003-01-17", "2003/01/17", "2022-07-30", "2022/07/30"),
		"names of months":              with("2019-03-05", "5 Mar 2019", "1998-11-25", "25-Nov-1998", "2003-01-17", `"January 17, 2003"`, "2022-07-30", "30. July 2022"),
		"thousands":                    with("1234.50", `"1,234.50"`),
		"a decimal comma":              strings.NewReplacer("1234.50", "1234,50", "20.00", "20,00", "-3.25", "-3,25").Replace(separated(";")),
		"a decimal comma, thousands":   strings.NewReplacer("1234.50", "1.234,50", "20.00", "20,00", "-3.25", "-3,25").Replace(separated(";")),
		"spaces between thousands":     strings.NewReplacer("1234.50", "1\u00a0234,50", "20.00", "20,00", "-3.25", "-3,25").Replace(separated("\t")),
		"an apostrophe there":          with("1234.50", "1'234.50"),
		"exponents":                    with("1234.50", "1.23450E+03", "20.00", "2.000E+01", "-3.25", "-3.25e+00"),
		"digits of full width":         with("1234.50", "１２３４．５０"),
		"a minus sign of print":        with("-3.25", "−3.25"),
		"a minus sign behind":          with("-3.25", "3.25-"),
		"brackets for the minus":       with("-3.25", "(3.25)"),
		"truths in capitals":           with("true", "TRUE", "false", "False"),
		"truths of PostgreSQL":         with("true", "t", "false", "f"),
		"n/a among numbers":            with("17,,true", "17,n/a,true"),
		"an error of the spreadsheet":  with("17,,true", "17,#DIV/0!,true"),
		"a dash, and no day":           with("17,,true", "17, - ,true"),
		"all cells in quotes":          `"` + strings.NewReplacer(",", `","`, "\n", "\"\n\"", `"sleeps four, or five"`, "sleeps four, or five", `"old"`, `""old""`).Replace(strings.TrimSuffix(boats, "\n")) + "\"\n",
	} {
		rows, notes, err := readTable(text, "", &Options{}, nil)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if !reflect.DeepEqual(rows, boatRows) {
			t.Errorf("%s: it says\n%v\n%v", name, rows, notes)
		}
		if text == boats && len(notes) > 0 {
			t.Errorf("%s: notes %q", name, notes)
		}
	}
}

// What may mean two things is refused, and the message names the place and the flag.
func TestRefusals(t *testing.T) {
	lines := strings.SplitAfter(boats, "\n")
	for name, x := range map[string]struct {
		text string
		want string // words of the message, separated by |
		by   Options
		set  map[string]Type
	}{
		"day or month": {
			with("2019-03-05", "05/03/2019", "1998-11-25", "1/2/1998", "2003-01-17", "", "2022-07-30", "7/7/2022"),
			`row 2|"built"|"05/03/2019"|--dates dmy|--dates mdy`, Options{Dates: MonthFirst}, nil,
		},
		"with points too": {with("2019-03-05", "05.03.2019", "1998-11-25", "", "2003-01-17", "", "2022-07-30", ""), `row 2|"built"|--dates`, Options{Dates: DayFirst}, nil},
		"thousands or decimals": {
			with("1234.50", `"1,234"`, "20.00", "20", "-3.25", "3"),
			`row 2|"price"|"1,234"|1234 or 1.234|--decimal`, Options{Decimal: '.'}, nil,
		},
		"the same with semicolons": {
			strings.NewReplacer("1234.50", "1.234", "20.00", "20", "-3.25", "3").Replace(separated(";")),
			`row 2|"price"|"1.234"|--decimal`, Options{Decimal: ','}, nil,
		},
		"a row of totals":         {boats + "Total,,,,1251.25,,\n", `row 6|"Total"|--rows -5`, Options{Last: 5}, nil},
		"a row of units":          {lines[0] + ",,,,EUR,,\n" + strings.Join(lines[1:], ""), `row 2|"price"|"EUR"|--rows 3-`, Options{First: 3}, nil},
		"a second row of names":   {lines[0] + "No.,Name,Port,Year,Price,Swims,Notes\n" + strings.Join(lines[1:], ""), `row 2|--rows 3-`, Options{First: 3}, nil},
		"no header":               {strings.Join(lines[1:], ""), `row 1|--columns|--header 1`, Options{Columns: strings.Split("id,name,harbour,built,price,afloat,remarks", ",")}, nil},
		"a remark below":          {boats + "Source: harbour office\n", `row 6|1 cells|--rows`, Options{Last: 5}, nil},
		"a separator in a cell":   {with(`"sleeps four, or five"`, "sleeps four, or five"), `row 2|cell 8|quotes`, Options{Last: 1}, nil},
		"two columns, one name":   {with("harbour", "name"), `"name"`, Options{First: 2, Columns: []string{"a", "b", "c", "d", "e", "f", "g"}}, nil},
		"a quote that stays open": {boats + "5,\"Gull,Hull\n", `row 6|column 2|never closed`, Options{Last: 5}, nil},
		"a quote too many":        {with(`"sleeps four, or five"`, `"sleeps "four", or five"`), `row 2|column 7|written twice`, Options{Last: 1}, nil},
		"letters of Eastern Europe": {
			encode(t, with("Möwe", "Żółw", "Étoile", "Łódka"), charmap.Windows1250.NewEncoder()), `row 2|"name"|--encoding`, Options{Last: 1}, nil,
		},
		"UTF-8 and others": {boats + "5,M\xf6we,,,,,\n", `row 6|"name"|--encoding`, Options{Last: 5}, nil},
		"a workbook":       {"PK\x03\x04 and more", "workbook|as CSV", Options{}, nil},
		"a long header":    {"id," + strings.Repeat("x", headBytes) + ",n\n1,2,3\n", "header is longer than 256 KiB", Options{First: 2, Columns: []string{"a", "b", "c"}}, nil},
		"one in quotes":    {"id,\"" + strings.Repeat("x", headBytes) + "\",n\n1,2,3\n", "header is longer than 256 KiB", Options{}, nil},
		"nothing":          {"", "empty", Options{}, nil},
	} {
		_, _, err := readTable(x.text, "", &Options{}, nil)
		if err == nil {
			t.Errorf("%s: it is read", name)
			continue
		}
		for word := range strings.SplitSeq(x.want, "|") {
			if !strings.Contains(err.Error(), word) {
				t.Errorf("%s: no %s in %q", name, word, err)
			}
		}
		if reflect.DeepEqual(x.by, Options{}) {
			continue
		}
		if _, _, err := readTable(x.text, "", &x.by, nil); err != nil {
			t.Errorf("%s: refused with the flag too: %v", name, err)
		}
	}
}

// The flags decide what a cell means.
func TestDecided(t *testing.T) {
	for _, x := range []struct {
		cell string
		set  Type
		by   Options
		want any
	}{
		{"05/03/2019", Date, Options{Dates: DayFirst}, day(2019, 3, 5)},
		{"05/03/2019", Date, Options{Dates: MonthFirst}, day(2019, 5, 3)},
		{"05.03.2019 14:05", Time, Options{Dates: DayFirst}, day(2019, 3, 5).Add(14*time.Hour + 5*time.Minute)},
		{"3/5/2019 2:05:09 PM", Time, Options{Dates: MonthFirst}, day(2019, 3, 5).Add(14*time.Hour + 5*time.Minute + 9*time.Second)},
		{`"1,234"`, Int, Options{Decimal: '.'}, int64(1234)},
		{`"1,234"`, Float, Options{Decimal: ','}, 1.234},
		{"43529", Date, Options{}, day(2019, 3, 5)},
		{"43529.5868055556", Time, Options{}, day(2019, 3, 5).Add(14*time.Hour + 5*time.Minute)},
		{"Yes", Bool, Options{}, true},
		{"0", Bool, Options{}, false},
		{"12.0", Int, Options{}, int64(12)},
		{`"[1,{""a"":2.5}]"`, JSON, Options{}, []any{int64(1), map[string]any{"a": 2.5}}},
		{"007", Text, Options{}, "007"},
		{`\x00ff`, Bytes, Options{}, []byte{0, 0xff}},
		{"1,5", Float, Options{Separator: ';'}, 1.5},
	} {
		text := "a,b\nx," + x.cell + "\n"
		if x.by.Separator != 0 {
			text = "a;b\nx;" + x.cell + "\n"
		}
		rows, _, err := readTable(text, "", &x.by, map[string]Type{"b": x.set})
		if err != nil || !reflect.DeepEqual(rows, []map[string]any{{"a": "x", "b": x.want}}) {
			t.Errorf("%s as %v: %v, %v", x.cell, x.set, rows, err)
		}
	}
}

// A column has the narrowest type that reads all of its cells.
func TestGuess(t *testing.T) {
	for _, x := range []struct {
		cells string // separated by |
		want  Type
	}{
		{"1|-2|30", Int},
		{"1||2", Int},
		{"1|2.5|-0.50", Float},
		{"1.234|2.345", Float},
		{"1|007", Text},
		{"1e5|2", Text},
		{"2E10|3E11", Text},
		{"1e-05|2.5e+10", Float},
		{"+1", Text},
		{"9223372036854775808", Float},
		{"123456789012345678901234567890", Text},
		{"NaN|1.5", Float},
		{"None|1", Int},
		{"-|-", Text},
		{"true|false", Bool},
		{"TRUE|False", Bool},
		{"true|1", Text},
		{"t|f", Bool},
		{"f|f", Text}, // women, perhaps
		{"Yes|No", Text},
		{"1|0", Int},
		{"2026-01-31|1990-12-01", Date},
		{"2026-02-30", Text},
		{"2026-01-31|", Date},
		{"2026-01-31|0000-00-00", Date},
		{"2026-01-31|2026-01-31 10:00:00", Text},
		{"2026-01-31T10:00:00+02:00|2026-01-31 10:00:00", Time},
		{"2026-01-31 10:00:00+00|2026-01-31 10:00:00.25-07", Time},
		{"2026-01-31T10:00:00|2026-01-31T10:00:00.5", Time},
		{"2026-01-31 10:00|2026-01-31 10:30", Time},
		{"31/01/2026 10:00|01/02/2026 11:30", Time},
		{"31/01/24|01/02/24", Text}, // the century is anyone's guess
		{"192.168.100.101|192.168.100.102", Text},
		{"601 234 567|602 345 678", Text},
		{"1.234.567|1", Int},
		{"(1)|(2)", Text},
		{"2-|3|1-", Text},
		{"2.50-|3", Float},
		{"31/01/2026|01/31/2026", Text},
		{`{}|{"a":1}`, JSON},
		{`{}|{1,2}`, Text},
		{"[1]|[2]", Text},
		{"", Text},
	} {
		var text strings.Builder
		text.WriteString("row,cell\n")
		for i, cell := range strings.Split(x.cells, "|") {
			fmt.Fprintf(&text, "r%d,\"%s\"\n", i, strings.ReplaceAll(cell, `"`, `""`))
		}
		table, err := begin(text.String(), "", &Options{})
		if err != nil {
			t.Errorf("%s: %v", x.cells, err)
			continue
		}
		s := NewSurvey(table)
		for {
			row, err := table.Next()
			if err != nil {
				break
			}
			s.See(row)
		}
		if got := s.Guess(1); got != x.want {
			t.Errorf("%q is of type %v, want %v", x.cells, got, x.want)
		}
	}
}

// What COPY … TO … (FORMAT csv, HEADER) of PostgreSQL writes says what the table held:
// an empty text is one, and NULL is nothing.
func TestCopied(t *testing.T) {
	const text = "id,name,note,active,seen,price,doc,lines\n" +
		"1,Ann,\"\",t,2024-01-02 03:04:05.25+00,12.50,\"{\"\"a\"\": 1, \"\"b\"\": [true]}\",\"one\r\ntwo\"\n" +
		"2,,\" x\",f,2024-07-02 03:04:05+05:30,,,\n" +
		"3,\"a,b\",\"said \"\"no\"\"\",,,-3.00,{},\"\\.\"\n"
	want := []map[string]any{
		{"id": int64(1), "name": "Ann", "note": "", "active": true, "seen": time.Date(2024, 1, 2, 3, 4, 5, 250e6, time.UTC), "price": 12.5, "doc": map[string]any{"a": int64(1), "b": []any{true}}, "lines": "one\r\ntwo"},
		{"id": int64(2), "note": " x", "active": false, "seen": time.Date(2024, 7, 1, 21, 34, 5, 0, time.UTC)},
		{"id": int64(3), "name": "a,b", "note": `said "no"`, "price": -3.0, "doc": map[string]any{}, "lines": `\.`},
	}

	if rows, _, err := readTable(text, "", &Options{}, nil); err != nil || !reflect.DeepEqual(rows, want) {
		t.Errorf("it says\n%v, %v\nand not\n%v", rows, err, want)
	}
}

// Where everything is in quotes, nothing in them is nothing.
func TestEmptyInQuotes(t *testing.T) {
	for text, want := range map[string]any{
		"a,b\nx,\"\"\n":                   "",
		"\"a\",\"b\"\n\"x\",\"\"\n":       nil,
		"a,b\n\"x\",\"\"\n\"y\",\n":       "",
		"a,b\n\"x, y\",\"\"\n\"z, \",z\n": "",
	} {
		rows, _, err := readTable(text, "", &Options{}, nil)
		if err != nil || len(rows) == 0 || rows[0]["b"] != want {
			t.Errorf("%q: %v, %v", text, rows, err)
		}
	}
}

// Columns take the names that others have for them, if these differ in capitals alone.
func TestRespell(t *testing.T) {
	for _, x := range []struct{ header, key, declared, want string }{
		{"ID,Name,Home City", "id", "", "id,name,home city"},
		{"Order No,Name,Home City", "order_no", "", "order_no,name,home_city"},
		{"Order No,Name", "order no", "", "order no,name"},
		{"Order No,Order_no", "order_no", "", "order_no,Order_no"},
		{"ID,Name", "ID", "", "ID,Name"},
		{"ID,Name", "", "", "ID,Name"},
		{"ID,Name", "Id", "", "Id,Name"},
		{"ID,Name,Other", "id", "id,name", "id,name,Other"},
		{"ID,name,Name", "id", "", "id,name,Name"},
		{"id,Name", "id", "id,name,Name", "id,Name"},
		{"no,Name", "id", "", "no,Name"},
	} {
		table, err := begin(x.header+"\n", "", &Options{})
		if err != nil {
			t.Fatal(err)
		}
		var declared []string
		if x.declared != "" {
			declared = strings.Split(x.declared, ",")
		}
		note := table.Respell(x.key, declared)
		if got := strings.Join(table.Names, ","); got != x.want || (note != "") != (got != x.header) {
			t.Errorf("%s for the key %q and %q: %s, %q", x.header, x.key, x.declared, got, note)
		}
	}
}

// What is read in another way than it is written is told, and so is what might have been
// meant as more than text. Of most tables there is nothing to say.
func TestNotes(t *testing.T) {
	for cells, want := range map[string]string{
		"1|2":                                "",
		"12.50|1":                            "",
		"A1|B2":                              "",
		"A12|12|13|14":                       `because of "A12" in row 2, and 3 other cells are numbers`,
		"007|12|13|14":                       "",
		"12|1O":                              `because of "1O" in row 3`,
		"1|2|123456789012345678901234567890": `in row 4 has more digits than a float keeps; --type "cell=decimal"`,
		"2024-03-04|45356|2024-03-06":        `"45356" in row 3 may be a spreadsheet's number for 2024-03-05, and --type "cell=date"`,
		strings.Repeat("45356|", 2*maxMisfits) + "2024-03-06": `"45356" in row 2 may be`,
		"2024-03-04|20240305|2024-03-06":                      `because of "20240305" in row 3, and 2 other cells are days`,
		"unknown|2026-01-31|2026-02-01|2026-02-02":            `because of "unknown" in row 2, and 3 other cells are days`,
		"TRUE|FALSE":                  `"TRUE" is read as true; --type "cell=text"`,
		"Yes|No":                      `"Yes" is kept as text; --type "cell=bool"`,
		"1,5|2,25":                    `"1,5" is read as 1.5`,
		"1,200.5|3":                   `"1,200.5" is read as 1200.5`,
		"1.234|2.345":                 `"1.234" is read with a decimal point; --decimal , reads 1234`,
		"45321|45322":                 `--type "cell=date" reads them: 45321 is 2024-01-30`,
		"36124|29000":                 `36124 is 1998-11-25`,
		"45321.25|45322":              `--type "cell=time" reads them: 45321.25 is 2024-01-30T06:00:00Z`,
		"$5|$12.50":                   `"$5" is kept as text, as are all numbers with a unit`,
		"[1]|{}|2":                    `"[1]" is kept as text; --type "cell=json"`,
		"(3.50)|(12.00)":              `"(3.50)" is kept as text, as every number is in brackets; --type "cell=float"`,
		"3 mm|4 mm":                   `"3 mm" is kept`,
		" x|y":                        "1 cells have spaces around them",
		"31/01/2024|2024-01-31 10:00": "written in several ways",
	} {
		text := "name,cell\n"
		for i, cell := range strings.Split(cells, "|") {
			text += fmt.Sprintf("r%d,%q\n", i, cell)
		}
		_, notes, err := readTable(text, "", &Options{}, nil)
		if all := strings.Join(notes, "\n"); err != nil || (want == "") != (all == "") || !strings.Contains(all, want) {
			t.Errorf("%s: %q, %v, want %s", cells, notes, err, want)
		}
	}
}

// Tables of Markdown and of terminals have a line below the names.
func TestLines(t *testing.T) {
	want := []map[string]any{{"id": int64(1), "name": "Ann"}, {"id": int64(20), "name": "Bob Li"}}
	for _, text := range []string{
		"| id | name |\n|---:|------|\n| 1 | Ann |\n| 20 | Bob Li |\n",
		" id |  name  \n----+--------\n  1 | Ann\n 20 | Bob Li\n",
	} {
		if rows, _, err := readTable(text, "", &Options{}, nil); err != nil || !reflect.DeepEqual(rows, want) {
			t.Errorf("%s\nsays %v, %v", text, rows, err)
		}
	}
}
