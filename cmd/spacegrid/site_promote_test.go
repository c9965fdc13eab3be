package main

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
)

// Only a mark of the promoted site, in its generation, shows that it serves. A storage without an atomic put may have replaced the
// promotion by an object of another site.
func TestAPromotionSucceedsOnlyWhenItsSiteServes(t *testing.T) {
	west := repo.Primary{Site: "west", Generation: 2, Promotion: repo.Promotion{From: "east", Generation: 1, Fork: backup.Point{Head: 1}}}
	for want, writer := range map[string]repo.Primary{
		"does not serve yet":            west,
		"has overwritten the promotion": {Site: "east", Generation: 1},
		"site north has been promoted":  {Site: "north", Generation: 2},
	} {
		r, err := location.Opener{}.Open("file://" + t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		w := r.Append(repo.Head{Primary: writer}, "cluster", 1)
		for range 2 {
			w.Begin(make([]space.Position, 1))
			if err := w.End(t.Context(), "a gap", nil); err != nil {
				t.Fatal(err)
			}
		}
		wait := time.Minute
		if writer.Site == west.Site {
			wait = promotionPoll
		}
		a := app{App: &cli.App{Err: io.Discard}}
		if err := a.awaitPromoted(t.Context(), r, &west, wait); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("after objects of %s: %v, want %s", writer.Site, err, want)
		}
	}
}
