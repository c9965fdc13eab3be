package sinkkinds

import (
	"strings"
	"testing"
)

// What is wrong with the settings of a sink is said before the cluster agrees on
// it, and what is right passes without a database.
func TestCheckSink(t *testing.T) {
	for _, c := range []struct{ name, config, says string }{
		{"smallest", "dsn: env:DB", ""},
		{"as JSON", `{"dsn":"file:/run/db","schema":"own","journal":true}`, ""},
		{"all", `
dsn: env:DB
mappings:
  - {space: orders, table: orders, whole: true, columns: [{name: id, type: text, from: $key}]}
filter:
  steps: [{drop: [notes]}, {set: {field: seen, value: true}}]
`, ""},
		{"nothing", "", "env:NAME or file:path"},
		{"a password in the open", "dsn: postgres://me:secret@db/x", "env:NAME or file:path"},
		{"no name", "dsn: 'env:'", "env:NAME or file:path"},
		{"a slip", "dsn: env:DB\njurnal: true", "jurnal"},
		{"a slip in a mapping", "dsn: env:DB\nmappings: [{space: a, tabel: a}]", "tabel"},
		{"no key", "dsn: env:DB\nmappings: [{space: a, table: a, columns: [{name: x, type: text}]}]", "$key"},
		{"twice", "dsn: env:DB\nmappings: [{space: a, table: a, columns: [{name: k, type: text, from: $key}]}, {space: a, table: b}]", "twice"},
		{"a step of nothing", "dsn: env:DB\nfilter: {steps: [{}]}", "step 1"},
		{"branches", "dsn: env:DB\nfilter: {branches: {a: []}}", "a sink for each"},
		{"two documents", "dsn: env:DB\n---\ndsn: env:DB", "more than one"},
	} {
		err := Check(Postgres, c.config)
		if c.says == "" && err != nil || c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s: %v, want %q", c.name, err, c.says)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: the error shows the password: %v", c.name, err)
		}
	}
	for config, says := range map[string]string{
		"address: archive.example:7390":                                         "",
		`{"address": "[::1]:7390", "filter": {"steps": [{"drop": ["notes"]}]}}`: "",
		"":                                    "where the members reach the writer",
		"address: ':7390'":                    "where the members reach the writer",
		"adr: archive.example:7390":           "adr",
		"address: a:1\nfilter: {steps: [{}]}": "step 1",
	} {
		err := Check(kindWriter, config)
		if says == "" && err != nil || says != "" && (err == nil || !strings.Contains(err.Error(), says)) {
			t.Errorf("a writer with %q: %v, want %q", config, err, says)
		}
	}
	if err := Check("somebody's", "anything"); err != nil {
		t.Errorf("a kind of another program: %v", err)
	}
}

func TestUnlistedMappings(t *testing.T) {
	s, err := parsePostgres("dsn: env:DB\nmappings: [{space: orders, table: orders}, {space: events, table: events}]")
	if err != nil {
		t.Fatal(err)
	}
	if got := s.unlistedMappings([]string{"orders"}); len(got) != 1 || got[0] != "events" {
		t.Errorf("with a list: %q", got)
	}
	if got := s.unlistedMappings(nil); got != nil {
		t.Errorf("without one: %q", got)
	}
}

// What a database is given is described by what is meant, not by how it is written.
func TestPostgresContent(t *testing.T) {
	content := func(config string, spaces ...string) string {
		t.Helper()
		s, err := parsePostgres("dsn: env:DB\n" + config)
		if err != nil {
			t.Fatal(err)
		}
		text, err := contentOf(spaces, s.Filter)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	const filter = "filter: {steps: [{drop: [notes]}, {set: {field: seen, value: true}}]}"
	one := content(filter, "a", "b")
	if again := content("journal: true\nfilter:\n  steps:\n    - drop:\n      - notes\n    - set:\n        field: seen\n        value: true", "b", "a"); again != one {
		t.Errorf("the same is described as\n%s\nand as\n%s", one, again)
	}
	for _, other := range []string{
		content(filter, "a"), content(filter), content("", "a", "b"),
		content("filter: {steps: [{drop: [notes]}, {set: {field: seen, value: false}}]}", "a", "b"),
	} {
		if other == one {
			t.Errorf("something else is described the same:\n%s", one)
		}
	}
}
