package affected

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// module has one package for each way in which a test can depend on a file.
var module = map[string]string{
	"go.mod":                    "module example.test/m\n\ngo 1.27\n",
	"core/core.go":              "package core\nimport _ \"embed\"\n//go:embed assets/*.txt\nvar text string",
	"core/assets/a.txt":         "",
	"core/core_test.go":         "package core",
	"user/user.go":              `package user; import (_ "example.test/m/core"; _ "example.test/m/gone")`,
	"user/user_test.go":         "package user",
	"tester/tester_test.go":     `package tester_test; import _ "example.test/m/user"`,
	"above/above.go":            `package above; import _ "example.test/m/starter"; const unused = "../docs"`,
	"above/above_test.go":       "package above",
	"cmd/tool/main.go":          `package main; import _ "example.test/m/flags"`,
	"flags/flags.go":            "package flags",
	"tooltest/tooltest.go":      `package tooltest; const program = "example.test/m/cmd/tool"`,
	"starter/starter.go":        "package starter",
	"starter/starter_test.go":   `package starter; import _ "example.test/m/tooltest"`,
	"pages/pages_test.go":       `package pages; import "path/filepath"; var page = filepath.Join("..", "docs", "a.md")`,
	"globbing/globbing_test.go": `package globbing; const pages = "../docs/*.md"`,
	"weighs/weighs_test.go":     `package weighs; const program = "cmd/tool"`,
	"shop/shop_test.go":         `package shop; const program = "./bank"`,
	"shop/bank/main.go":         "package main",
	"slow/slow_test.go":         "//go:build proof\n\npackage slow\nimport _ \"example.test/m/flags\"",
}

// A changed file selects the tests that compile it, read it, or start a program that has it, and no others.
func TestChangesSelectTheirTests(t *testing.T) {
	root := t.TempDir()
	for name, text := range module {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	packages, err := list(t.Context(), root, "go", "")
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		"core/core.go":            "core tester user",
		"core/assets/deleted.txt": "core tester user",
		"core/core_test.go":       "core",
		"core/testdata/a/b.go":    "core",
		"user/user.go":            "tester user",
		"gone/gone.go":            "tester user",
		"flags/flags.go":          "starter weighs",
		"shop/bank/main.go":       "shop",
		"cmd/tool/main_test.go":   "",
		"docs/a.md":               "globbing pages",
		"docs/b.md":               "globbing",
		"README.md":               "",
		"go.sum":                  "above core globbing pages shop starter tester user weighs",
	} {
		if got := strings.Join(New(packages, []string{file}).Tests(), " "); got != want {
			t.Errorf("a change of %s selects %q, want %q", file, got, want)
		}
	}
	for dir, want := range map[string]bool{"starter": true, "above": false} {
		if got := New(packages, nil).Starts([]string{dir}, "cmd/tool"); got != want {
			t.Errorf("the tests of %s start the tool: %t, want %t", dir, got, want)
		}
	}

	packages, err = list(t.Context(), root, "go", "proof")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Join(New(packages, []string{"flags/flags.go"}).Tests(), " "), "slow starter weighs"; got != want {
		t.Errorf("with the build tag, a change of flags selects %q, want %q", got, want)
	}
}
