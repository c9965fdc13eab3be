package integration_test

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

type notedJob struct {
	ID   string `grid:"id,key"`
	Note string `grid:"note"`
}

// After a planned switch, a delayed entry returns at its time with the value and the attempts of its nack, a claim hides its entry
// until its lease ends, and its holder can still acknowledge it.
func TestASwitchKeepsClaimsAndDelays(t *testing.T) {
	t.Run("one member", func(t *testing.T) { switchWithClaims(t, 1, 1, 550<<10) })
	t.Run("group per member", func(t *testing.T) { switchWithClaims(t, 3, 2, 10, groupstest.PerMember) })
}

func switchWithClaims(t *testing.T, eastMembers, westMembers, noteBytes int, options ...gridtest.Option) {
	const hidden = 20 * time.Second
	runSites(t, func(t *testing.T, w *world) {
		east, west := w.twoSites(eastMembers, westMembers, 0)
		ctx, g, note := t.Context(), w.dial(east, west), strings.Repeat("n", noteBytes)
		jobs, err := grid.OpenSpace[notedJob](ctx, g, "jobs")
		must(t, err)
		claim := func(key string) *grid.Held[notedJob] {
			_, err := jobs.Write(ctx, notedJob{ID: key})
			must(t, err)
			held, err := jobs.Claim(ctx, key, grid.ClaimOptions{Lease: hidden})
			must(t, err)
			return held
		}
		end, want := time.Now().Add(hidden), map[string]string{"held": "0 1", "soon": "0 1"}
		acked := claim("acked")
		claim("held")
		must(t, claim("soon").Nack(ctx, grid.NackOptions{Delay: time.Second}))
		for _, key := range []string{"{a}1", "{a}2", "{a}3", "b"} { // large notes make two pages in one partition
			must(t, claim(key).Nack(ctx, grid.NackOptions{Delay: hidden}, grid.Set("note", note)))
			want[key] = fmt.Sprint(len(note), 1)
		}
		must(t, manage.Sites{Grid: east.member(0)}.Switch(ctx, "west", time.Second))
		east.awaitPhase(seal.Replaced)
		visible := func() map[string]string {
			found := map[string]string{}
			for e, err := range west.member(0).Query(ctx, "jobs", nil, grid.QueryOptions{AllowScan: true}) {
				must(t, err)
				job, err := jobs.Claim(ctx, string(e.Key), grid.ClaimOptions{})
				must(t, err)
				found[job.Value.ID] = fmt.Sprint(len(job.Value.Note), job.Attempts)
				must(t, job.Nack(ctx, grid.NackOptions{Uncounted: true}))
			}
			return found
		}
		west.member(0)
		if _, err := jobs.Claim(ctx, "held", grid.ClaimOptions{}); !errors.Is(err, grid.ErrClaimed) {
			t.Errorf("a second claim: %v", err)
		}
		if err := acked.Ack(ctx); err != nil {
			t.Errorf("the holder's ack: %v", err)
		}
		time.Sleep(time.Until(end) - time.Second)
		if found := visible(); !maps.Equal(found, map[string]string{"soon": "0 1"}) {
			t.Errorf("%s before the end: %v", time.Until(end), found)
		}
		time.Sleep(5 * time.Second)
		if found := visible(); !maps.Equal(found, want) {
			t.Errorf("after the end: %v", found)
		}
	}, options...)
}
