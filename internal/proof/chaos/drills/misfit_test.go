//go:build proof

package drills

import (
	"testing"

	"github.com/spacegrid/spacegrid/processingunit"
)

// tableMisfit drops a column that the struct of a running worker has.
func tableMisfit(t *testing.T) trouble {
	type part struct {
		ID   int    `grid:"id,key"`
		Note string `grid:"note"`
	}
	s, _ := stock(t, "--database", "env:SHOP_DSN")
	s.run(`psql "$SHOP_DSN" -c "CREATE TABLE parts (id int PRIMARY KEY, note text)"`)
	u := processingunit.New("store")
	processingunit.Table[part](u, "parts", processingunit.DatabaseOwns)
	s.work(u)
	s.run(`psql "$SHOP_DSN" -c "ALTER TABLE parts DROP note"`)
	return trouble{s, "unit store", func() { s.run(`psql "$SHOP_DSN" -c "ALTER TABLE parts ADD note text"`) }}
}
