package scaffold

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

// largeRows is the size from which a table gets advice. Loading that many takes about a gigabyte and twenty seconds.
const largeRows = 1_000_000

var (
	wordStart = regexp.MustCompile(`([a-z0-9])([A-Z])|[^A-Za-z0-9]+`)
	// secretName matches the names of secrets, in lower case with _ between their words. The word has to end the name, since
	// token_type and password_reset_url are none.
	secretName = regexp.MustCompile(`(^|_)(password|passwd|pwd|passphrase|secret|token|salt|credentials?|cvv|cvc|(api|private|secret|access)_?key)(_?(hash|digest|encrypted))?$`)
)

// looksSecret reports whether a column's name and type are those of a password, a token or a key.
func looksSecret(c *tablefit.Column) bool {
	kinds := []tablefit.Kind{tablefit.Text, tablefit.Bytes, tablefit.UUID, tablefit.Document}
	return slices.Contains(kinds, c.Kind) && secretName.MatchString(strings.ToLower(wordStart.ReplaceAllString(c.Name, "${1}_${2}")))
}

// omitSecrets leaves out the columns that look like secrets, unless the grid could not do without them.
func (app *Tables) omitSecrets(t *table) {
	for i := range t.Columns {
		switch c := &t.Columns[i]; {
		case !looksSecret(c):
		case slices.Contains(t.Key, c.Name):
			app.advisef(t, "Column %s of table %s looks like a secret, and is loaded because it is in the key. Leave the table out unless you need it.", c.Name, t.Name)
		case c.Required && app.owner != source.OwnerDatabase:
			app.advisef(t, "Column %s of table %s looks like a secret, and is loaded because inserts need it. "+
				"If the grid only reads the table, declare it as DatabaseOwns, remove the field, and list the column in Omit.", c.Name, t.Name)
		default:
			t.Omit = append(t.Omit, c.Name)
			app.advisef(t, "Column %s of table %s looks like a secret, so Omit keeps it out of the grid.", c.Name, t.Name)
		}
	}
}

// adviseOnSize suggests options for a large table. It sets none, since each hides rows from the application.
func (app *Tables) adviseOnSize(t *table) {
	if t.Rows < largeRows {
		return
	}
	advice := "set Where to the rows that you need, or OnMiss,"
	if app.owner != source.OwnerDatabase {
		advice = "set NewRowsOnly and KeepFor if you need only the rows that the grid inserts, or else Where,"
	}
	app.advisef(t, "Table %s has about %d rows, which would all be loaded. To save memory, %s in its TableOptions.", t.Name, t.Rows, advice)
}

// advisef tells the user something, now and in the comment of the table's struct.
func (app *Tables) advisef(t *table, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	app.Advice, t.Notes = append(app.Advice, text), append(t.Notes, text)
}

// options returns the fields of the table's TableOptions.
func (t *table) options() (fields []string) {
	if t.Space != t.Name {
		fields = append(fields, fmt.Sprintf("Table: %q", t.Name))
	}
	if len(t.Omit) > 0 {
		fields = append(fields, fmt.Sprintf("Omit: %#v", t.Omit))
	}
	return fields
}
