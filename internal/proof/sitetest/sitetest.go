// Package sitetest seals a grid for the tests of ports, without a storage or a second site.
package sitetest

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// Replace gives a grid of one member the control state of the site east after it has learned that west was promoted.
func Replace(tb testing.TB, g *grid.Grid) {
	tb.Helper()
	settings := schedule.Settings{Backups: []schedule.Definition{{
		Name: "dr", To: "file:///dr", Site: "east", Generation: 1, Seal: seal.Record{Phase: seal.Replaced, To: "west"},
	}}}
	text, err := settings.Text()
	if err == nil {
		err = g.Node().SetBackups(tb.Context(), "", text)
	}
	if err != nil {
		tb.Fatal(err)
	}
}
