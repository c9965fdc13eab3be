package scaffold

import (
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// placeholders returns the replacements for the files in templates. Package text/template would make the linker keep
// every exported method of the command.
func (app *Tables) placeholders(name string) *strings.Replacer {
	var imports, warning, sampleImport, sampleInsert, sampleCount, rejections, rejectionsFile string
	if app.uses("time.Time") {
		imports = "\n\"time\""
	}
	if app.uses("decimal.Decimal") {
		imports += "\n\n\"github.com/shopspring/decimal\""
	}
	if app.owner != source.OwnerDatabase {
		warning = "\n**What you write to a space reaches its table.** Without `--postgres`, the tables are empty spaces.\n"
	}
	if app.owner == source.OwnerShared {
		rejections, rejectionsFile = "\nhandleRejections(u)", "\n| `"+rejectionsSource+"` | the function for transactions that the database undoes after a conflict with SQL |"
	}
	if t := app.sample(); t != nil {
		sampleImport, sampleInsert, sampleCount = `"`+Module+`/grid"`, t.sampleInsert(), fmt.Sprintf(" || rows[%q] != 1", t.Space)
	}
	return strings.NewReplacer(
		"{{.Name}}", name, "{{.FirstSpace}}", app.tables[0].Space, "{{.Warning}}", warning, "{{.Imports}}", imports,
		"{{.SampleImport}}", sampleImport, "{{.SampleInsert}}", sampleInsert, "{{.SampleCount}}", sampleCount,
		"{{.Rejections}}", rejections, "{{.RejectionsFile}}", rejectionsFile,
		"{{.SpaceNames}}", app.each(func(t *table) string { return fmt.Sprintf("%q,", t.Space) }),
		"{{.Spaces}}", app.each(func(t *table) string { return fmt.Sprintf("%s *grid.Space[%s]", t.Variable, t.Type) }),
		"{{.Counters}}", app.each(func(t *table) string { return fmt.Sprintf("%q: t.%s.Count,", t.Space, t.Variable) }),
		"{{.Declarations}}", app.each(app.declaration), "{{.Structs}}", app.each((*table).structText),
	)
}

// each returns a text for every table, each after a line break.
func (app *Tables) each(text func(*table) string) string {
	var b strings.Builder
	for _, t := range app.tables {
		b.WriteString("\n" + text(t))
	}
	return b.String()
}

func (app *Tables) declaration(t *table) string {
	arguments := fmt.Sprintf("u, %q, processingunit.%s", t.Space, ownerNames[app.owner])
	options := strings.Join(t.options(), ", ")
	if options == "" {
		return fmt.Sprintf("%s: processingunit.Table[%s](%s),", t.Variable, t.Type, arguments)
	}
	return fmt.Sprintf("%s: processingunit.TableWith[%s](%s, processingunit.TableOptions{%s}),", t.Variable, t.Type, arguments, options)
}

func (t *table) structText() string {
	lines := []string{"// " + t.Type + " is a row of the table " + oneLine(t.Name) + "."}
	if len(t.Notes) > 0 {
		lines = append(lines, "//")
	}
	for _, note := range t.Notes {
		lines = append(lines, "// "+oneLine(note))
	}
	lines = append(lines, "type "+t.Type+" struct {")
	for _, tag := range t.Conditions {
		lines = append(lines, "_ struct{} "+tag)
	}
	if len(t.Conditions) > 0 {
		lines = append(lines, "")
	}
	for _, f := range t.Fields {
		lines = append(lines, f.Name+" "+f.Type+" "+f.Tag())
	}
	return strings.Join(lines, "\n") + "\n}\n"
}

// sampleInsert returns the statements of a test that insert a row which has only its key.
func (t *table) sampleInsert() string {
	var key []string
	for _, f := range t.Fields {
		if f.Sample() != "" {
			key = append(key, f.Name+": "+f.Sample())
		}
	}
	const fail = "err != nil {\nt.Fatal(err)\n}"
	return fmt.Sprintf("\nspace, err := grid.OpenSpace[%s](ctx, g, %q)\nif %s\nif _, err := space.Insert(ctx, &%s{%s}); %s",
		t.Type, t.Space, fail, t.Type, strings.Join(key, ", "), fail)
}
