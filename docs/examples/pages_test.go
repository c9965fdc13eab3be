package examples

import (
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../.."

// pages returns the pages that users read, by their path from the root.
func pages(t *testing.T) map[string]string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(root, "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(filepath.Join(root, "docs"), func(name string, _ fs.DirEntry, err error) error {
		if filepath.Ext(name) == ".md" {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	for _, name := range names {
		texts[name] = read(t, name)
	}
	return texts
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// flush takes the indentation from every line, which differs between a page and a program.
func flush(text string) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = strings.TrimLeft(lines[i], "\t")
	}
	return strings.Join(lines, "\n")
}

var goBlock = regexp.MustCompile("(?ms)^```go\n(.*?\n)```$")

// What the pages show of Go is part of a program in this folder or in examples, which the compiler and
// the tests have seen.
func TestGoOnPagesIsCompiled(t *testing.T) {
	programs := ""
	for _, name := range []string{
		"across_test.go", "verbs_test.go", "values_test.go", "views_test.go", "first/main.go", "tickets/main.go", "unit/main.go",
		"service/main.go", "service/routes.go", "room/main.go", "concert/main.go", "concert/options.go", "concert/notify.go", "concert/hold.go", "concert/pay.go", "concert/sale.go", "concert/sale_test.go", "jobs_test.go", "timers_test.go", "traced/main.go", "traced/client/main.go", "decimals_test.go",
		"locks_test.go", "go_structures_test.go", "pubsub_test.go", "structs_test.go", "modelling_test.go", "recipes_test.go",
		"../../examples/tickets/shop.go", "../../examples/tickets/shop_test.go", "../../examples/auction/main.go",
		"../../examples/shop/webshop/scatter.go", "live/main.go", "batch_test.go", "rejected_test.go", "tables_test.go",
	} {
		programs += flush(read(t, name)) + "\n"
	}
	shown := 0
	for name, text := range pages(t) {
		if filepath.Base(name) == "tutorial.md" {
			continue // internal/proof/outside follows it, and compares its excerpts with the files of spacegrid new
		}
		for _, block := range goBlock.FindAllStringSubmatch(text, -1) {
			shown++
			if !strings.Contains(programs, flush(block[1])) {
				t.Errorf("%s shows what is in no program of docs/examples:\n%s", name, block[1])
			}
		}
	}
	if shown == 0 {
		t.Error("no page shows any Go")
	}
}

var (
	fenced  = regexp.MustCompile("(?ms)^ *```.*?\n *```$")
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	noSlug  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// Links lead to files that are there, and to headings in them.
func TestLinksLeadSomewhere(t *testing.T) {
	for name, text := range pages(t) {
		for _, found := range link.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
			to, err := url.Parse(found[1])
			if err != nil || to.Scheme != "" {
				continue
			}
			target := name
			if to.Path != "" {
				target = filepath.Join(filepath.Dir(name), to.Path)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s links to %s, which is not there", name, found[1])
			} else if to.Fragment != "" && !hasHeading(read(t, target), to.Fragment) {
				t.Errorf("%s links to %s, and there is no such heading", name, found[1])
			}
		}
	}
}

// The index lists every page of the manual, so the navigation of the site does too.
func TestIndexListsEveryPage(t *testing.T) {
	docs := filepath.Join(root, "docs") + string(filepath.Separator)
	index := read(t, docs+"README.md")
	for name := range pages(t) {
		page, inManual := strings.CutPrefix(name, docs)
		if inManual && page != "README.md" && !strings.Contains(index, "]("+filepath.ToSlash(page)+")") {
			t.Errorf("docs/README.md does not list %s", page)
		}
	}
}

// hasHeading looks for a heading by the name that GitHub gives it in addresses.
func hasHeading(text, slug string) bool {
	for _, found := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		if strings.ReplaceAll(noSlug.ReplaceAllString(strings.ToLower(found[1]), ""), " ", "-") == slug {
			return true
		}
	}
	return false
}
