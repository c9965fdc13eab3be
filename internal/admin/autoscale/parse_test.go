package autoscale

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"
)

const shopFile = `unit: shop
run: [./shop, --secret, 12]
instances: {min: 3, max: 20} # members count
target: {concurrency: 3}
down_after: 15s
members: {min: 3, dir: /var/shop, port_base: 9000, app: 8080, args: [--groups, 1]}
`

// A file is read the same with a byte order mark and CRLF, and its program is not in the declaration.
func TestParse(t *testing.T) {
	want := File{
		Declaration: Declaration{Unit: "shop", Instances: Range{3, 20}, Target: Target{Concurrency: 3}, DownAfter: 15 * time.Second, Members: Range{3, 3}},
		Run:         []string{"./shop", "--secret", "12"},
		ReadyWithin: 30 * time.Second,
		Local:       LocalMembers{Dir: "/var/shop", PortBase: 9000, App: 8080, Args: []string{"--groups", "1"}},
	}
	for _, text := range []string{shopFile, "\ufeff" + strings.ReplaceAll(shopFile, "\n", "\r\n"), "---\n" + shopFile + "---\n"} {
		if got, err := Parse([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
	if stored, err := json.Marshal(want.Declaration); err != nil || strings.Contains(string(stored), "secret") || strings.Contains(string(stored), "/var") {
		t.Errorf("stored: %s, %v", stored, err)
	}
	least, err := Parse([]byte("unit: a\ninstances: {max: 5}"))
	if d := (Declaration{Unit: "a", Instances: Range{1, 5}, Target: Target{40, 0.7, 50}, DownAfter: time.Minute}); err != nil || least.Declaration != d {
		t.Errorf("defaults: %+v, %v", least, err)
	}
}

// Every mistake is refused with its line and what to write instead.
func TestParseNamesTheMistake(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"instances", "instanses", `line 3: unknown key "instanses": did you mean "instances"?`},
		{"down_after", "downAfter", `line 5: unknown key "downAfter": did you mean "down_after"?`},
		{"concurrency", "concurency", `line 4: unknown key "concurency": did you mean "concurrency"?`},
		{"15s", "15", `line 5: down_after must be a duration with a unit`},
		{"15s", "0", `line 5: down_after must be a duration with a unit`},
		{"max: 20", "max: 2", "line 3: instances.min is 3, above instances.max of 2"},
		{"max: 20", "max: 20.5", `line 3: instances.max must be a whole number from 1 to 1000, not "20.5"`},
		{"max: 20", "max: 1001", "from 1 to 1000"},
		{"max: 20", "max: ", "not an empty value"},
		{"max: 20", "max:20", `unknown key "max:20": did you mean "max"?`},
		{"concurrency: 3", "cpu: 70", "line 4: target.cpu must be a share"},
		{"concurrency: 3", "jobs: .nan", "target.jobs must be a number above 0"},
		{"concurrency: 3", "", "line 4: target needs at least one"},
		{"[./shop, --secret, 12]", "./shop -v", "line 2: run must be a list of words"},
		{"12]", "{a: b}]", "line 2: run must hold only words"},
		{"{min: 3, max: 20}", "5", `line 3: expected the keys max, min, but found "5"`},
		{"down_after: 15s", "unit: b", `line 5: the key "unit" was already given on line 1`},
		{"unit: shop", "unit: ../shop", "line 1: unit must be a name"},
		{"unit: shop", "", `"unit" is missing`},
		{"instances", "# instances", `"instances" is missing`},
		{"min: 3, dir", "min: 21, dir", "members.max is 21, above instances.max of 20"},
		{"app: 8080", "secure: 1", `line 6: members.secure must be true or false, not "1"`},
		{"down_after: 15s", "workers: {rules: own:orders}", "line 5: workers.rules must be a list of rules"},
		{"down_after: 15s", "workers: {rules: [owe:orders]}", "line 5: workers.rules: "},
		{"members: {", "workers: {rules: [call:shop]}\n# {", `workers.rules needs the key "members"`},
		{"down_after", "---\ndown_after", "line 5: a second document"},
		{"down_after", "\tdown_after", "line 5"},
		{shopFile, "# nothing", "the file is empty"},
		{"members count", strings.Repeat("x", MaxFileBytes), "larger than 64 KiB"},
	} {
		if _, err := Parse([]byte(strings.Replace(shopFile, c.old, c.new, 1))); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %.40q: %v, want %s", c.new, err, c.want)
		}
	}
}

// No text makes Parse panic, and whatever it accepts is valid.
func FuzzParse(f *testing.F) {
	f.Add([]byte(shopFile))
	f.Add([]byte("unit: &a x\nrun: [*a]\ninstances: &b {min: 0}\nmembers: *b"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if file, err := Parse(text); err == nil && file.Validate() != nil {
			t.Errorf("%+v: %v", file, file.Validate())
		}
	})
}
