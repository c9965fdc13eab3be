package scaffold

import (
	"embed"
	"errors"
	"fmt"
	"go/format"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

// maxTables is how many tables one reader takes.
const maxTables = 256

// rejectionsSource is the file that only an application with shared tables has.
const rejectionsSource = "rejected.go"

//go:embed templates
var templates embed.FS

// ownerNames has the names of the owners in package processingunit.
var ownerNames = map[source.Owner]string{source.OwnerDatabase: "DatabaseOwns", source.OwnerGrid: "GridOwns", source.OwnerShared: "Shared"}

// Tables is an application in front of the tables of a database. It knows nothing of the connection.
type Tables struct {
	// LeftOut says why each table that the application lacks cannot be used.
	LeftOut []string
	// Advice has sentences about large tables, about routing, and about columns that look like secrets.
	Advice []string

	owner  source.Owner
	tables []*table
}

// table is a table with the names that it has in the application.
type table struct {
	*pgtable.StructTable
	Space, Type, Variable string
	Fields                []*field
	// Notes name what the struct cannot declare.
	Notes []string
	// Conditions are the tags of its checks.
	Conditions []string
	// Omit names the columns that are not loaded.
	Omit []string
	// routing names the column by which it is routed, or is empty.
	routing string
}

// ValidOwner reports whether tables can have an owner.
func ValidOwner(owner source.Owner) bool { return ownerNames[owner] != "" }

// ForTables plans an application with a struct for each table that can have one.
func ForTables(described []pgtable.StructTable, owner source.Owner) *Tables {
	app := selectTables(described, owner)
	app.describeTables()
	return app
}

// selectTables returns an application whose tables have only their names.
func selectTables(described []pgtable.StructTable, owner source.Owner) *Tables {
	app := &Tables{owner: owner}
	var tableNames []string
	for i := range described {
		d := &described[i]
		if problem := app.problem(d); problem != "" {
			app.LeftOut = append(app.LeftOut, problem)
			continue
		}
		app.tables, tableNames = append(app.tables, &table{StructTable: d}), append(tableNames, d.Name)
	}
	types, variables := names{}, names{}
	for i, spaceName := range pgtable.SpaceNames(tableNames) {
		t := app.tables[i]
		t.Space, t.Type, t.Variable = spaceName, types.unique(goName(singular(t.Name))), variables.unique(goName(t.Name))
	}
	return app
}

// describeTables gives each table its fields and tags.
func (app *Tables) describeTables() {
	for _, t := range app.tables {
		app.adviseOnSize(t)
		app.omitSecrets(t)
		t.addFields()
		t.addUniqueIndexes()
		t.addForeignKeys(app.tables)
		t.addChecks()
	}
}

// problem says why a table is left out, or returns "".
func (app *Tables) problem(t *pgtable.StructTable) string {
	switch {
	case t.WhyUnusable(app.owner) != "":
		return t.WhyUnusable(app.owner)
	case slices.ContainsFunc(app.tables, func(other *table) bool { return other.OID == t.OID }):
		return fmt.Sprintf("table %s is named twice", t.Name)
	case len(app.tables) == maxTables:
		return fmt.Sprintf("table %s is beyond the %d tables that a unit can have", t.Name, maxTables)
	}
	for i := range t.Columns {
		c := &t.Columns[i]
		key := slices.Contains(t.Key, c.Name)
		if key && (c.Array || c.Kind == tablefit.Float || c.Kind == tablefit.Document) {
			return fmt.Sprintf("table %s has the key column %s of type %s, which cannot be the key of a struct", t.Name, c.Name, c.Type)
		}
		if why := whyNoField(c); why != "" && (key || c.Required && app.owner != source.OwnerDatabase) {
			return fmt.Sprintf("table %s needs its column %s, and %s", t.Name, c.Name, why)
		}
	}
	return ""
}

// Files returns the files of the application, by their names.
func (app *Tables) Files(name string) (map[string][]byte, error) {
	if len(app.tables) == 0 {
		return nil, errors.New("the database has no table that an application can use")
	}
	all, err := templates.ReadDir("templates")
	if err != nil {
		return nil, err
	}
	files, placeholders := map[string][]byte{}, app.placeholders(name)
	for _, t := range all {
		file := strings.TrimSuffix(t.Name(), ".tmpl")
		if file == rejectionsSource && app.owner != source.OwnerShared {
			continue
		}
		text, err := templates.ReadFile("templates/" + t.Name())
		files[file] = []byte(placeholders.Replace(string(text)))
		if err == nil && strings.HasSuffix(file, ".go") {
			files[file], err = format.Source(files[file])
		}
		if err != nil {
			return nil, fmt.Errorf("write %s: %w", file, err)
		}
	}
	return files, nil
}

func (app *Tables) uses(goType string) bool {
	return slices.ContainsFunc(app.tables, func(t *table) bool {
		return slices.ContainsFunc(t.Fields, func(f *field) bool { return strings.HasSuffix(f.Type, goType) })
	})
}

// sample returns the first table that takes a row which has only its key, for the application's test, or nil.
func (app *Tables) sample() *table {
	for _, t := range app.tables {
		if len(t.Conditions) == 0 && !slices.ContainsFunc(t.Fields, func(f *field) bool { return !f.takesSample() }) {
			return t
		}
	}
	return nil
}
