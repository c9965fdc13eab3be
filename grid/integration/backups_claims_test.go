package integration_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// hiddenFor is how long the jobs of these tests stay hidden.
const hiddenFor = 40 * time.Second

// hiddenJobs is a client's record of its jobs.
type hiddenJobs struct {
	// end is when all that are hidden return.
	end time.Time
	// ready and returning have the size of the note and the attempts of each job.
	ready, returning map[string]string
	// outage is how much later the running jobs return.
	outage time.Duration
	// tokens are those of jobs that their holders will acknowledge.
	tokens map[string]grid.Token
}

func newHiddenJobs() *hiddenJobs {
	return &hiddenJobs{end: time.Now().Add(hiddenFor), ready: map[string]string{}, returning: map[string]string{}, tokens: map[string]grid.Token{}}
}

// add hides a job in each way, and ends some of that again.
func (h *hiddenJobs) add(t *testing.T, g *grid.Grid, prefix string, noteBytes int) {
	ctx := t.Context()
	jobs, err := grid.OpenSpace[notedJob](ctx, g, "jobs")
	must(t, err)
	claim := func(key string, lease time.Duration) *grid.Held[notedJob] {
		_, err := jobs.Write(ctx, notedJob{ID: prefix + key})
		must(t, err)
		held, err := jobs.Claim(ctx, prefix+key, grid.ClaimOptions{Lease: lease})
		must(t, err)
		return held
	}
	left := time.Until(h.end)
	h.tokens[prefix+"acked"] = claim("acked", left).Token
	claim("held", left)
	must(t, claim("extended", time.Second).Extend(ctx, left))
	must(t, claim("done", left).Ack(ctx))
	must(t, claim("back", left).Nack(ctx, grid.NackOptions{}))
	h.returning[prefix+"held"], h.returning[prefix+"extended"], h.ready[prefix+"back"] = "0 1", "0 1", "0 1"
	for _, key := range []string{"{a}1", "{a}2", "{a}3"} { // large notes make two pages in one partition
		must(t, claim(key, time.Second).Nack(ctx, grid.NackOptions{Delay: left}, grid.Set("note", strings.Repeat("n", noteBytes))))
		h.returning[prefix+key] = fmt.Sprint(noteBytes, 1)
	}
	for key, due := range map[string]time.Time{"moved": h.end, "woken": time.Now()} {
		must(t, claim(key, time.Second).Nack(ctx, grid.NackOptions{Delay: time.Hour, Uncounted: true}))
		must(t, g.Transact(ctx, func(tx *grid.Tx) error { return jobs.In(tx).Reschedule(prefix+key, due) }))
	}
	h.returning[prefix+"moved"], h.ready[prefix+"woken"] = "0 0", "0 0"
}

// check expects the jobs in a grid that has taken over.
func (h *hiddenJobs) check(t *testing.T, g *grid.Grid) {
	ctx := t.Context()
	jobs, err := grid.OpenSpace[notedJob](ctx, g, "jobs")
	must(t, err)
	take := func() map[string]string {
		found := map[string]string{}
		for {
			job, err := jobs.ClaimMatch(ctx, nil, grid.ClaimOptions{AllowScan: true})
			if errors.Is(err, grid.ErrNotFound) {
				return found
			}
			must(t, err)
			found[job.Value.ID] = fmt.Sprint(len(job.Value.Note), job.Attempts)
			must(t, job.Ack(ctx))
		}
	}
	for key, token := range h.tokens {
		if err := g.Ack(ctx, "jobs", []byte(key), token); err != nil {
			t.Errorf("the holder's ack of %s: %v", key, err)
		}
	}
	time.Sleep(time.Until(h.end) - time.Second)
	if found := take(); !maps.Equal(found, h.ready) {
		t.Errorf("%s before the end: %v, want %v", time.Until(h.end), found, h.ready)
	}
	time.Sleep(5 * time.Second)
	found := take()
	if found["log-moved"] == "" {
		t.Errorf("the delays have not ended: %v", found)
	}
	time.Sleep(h.outage)
	if maps.Copy(found, take()); !maps.Equal(found, h.returning) {
		t.Errorf("after the end: %v, want %v", found, h.returning)
	}
}

// After an unplanned promotion, claims and delays end at their time, whether they are in the snapshot or in the log. A delayed job
// returns with the value and the attempts of its nack, and a holder can still acknowledge its job.
func TestAFailoverKeepsClaimsAndDelays(t *testing.T) {
	failOver := func(t *testing.T, eastMembers, westMembers, noteBytes int, options ...gridtest.Option) {
		runSites(t, func(t *testing.T, w *world) {
			east, west := w.site("east", eastMembers), w.site("west", westMembers)
			g, h := east.start(), newHiddenJobs()
			h.add(t, g, "snapshot-", noteBytes)
			start(t, g, schedule.Definition{Interval: 500 * time.Millisecond, Site: "east"})
			west.standBy()
			h.add(t, g, "log-", noteBytes)
			time.Sleep(time.Second)
			east.link.away.Store(true)
			_, err := w.Promote(t.Context(), "west", 1)
			must(t, err)
			h.check(t, west.member(0))
		}, options...)
	}
	t.Run("one member", func(t *testing.T) { failOver(t, 1, 1, 550<<10) })
	t.Run("group per member", func(t *testing.T) { failOver(t, 3, 2, 10, groupstest.PerMember) })
}

// A restore to the end, to a time between two marks, or from a stream has the claims and delays of that moment, with their ends.
func TestARestoreKeepsClaimsAndDelays(t *testing.T) {
	for _, from := range []string{"end", "time", "stream"} {
		t.Run(from, func(t *testing.T) {
			runSites(t, func(t *testing.T, w *world) {
				ctx, east := t.Context(), w.site("east", 1)
				g, h := east.start(), newHiddenJobs()
				h.add(t, g, "snapshot-", 10)
				start(t, g, schedule.Definition{Interval: 5 * time.Second})
				h.add(t, g, "log-", 10)
				var stream bytes.Buffer
				must(t, g.Backup(ctx, &stream))
				o := repo.RestoreOptions{Now: time.Now}
				if time.Sleep(100 * time.Millisecond); from == "time" {
					o.To = time.Now().Format(time.RFC3339Nano)
					time.Sleep(100 * time.Millisecond)
					must(t, g.Nack(ctx, "jobs", []byte("log-acked"), h.tokens["log-acked"], grid.NackOptions{Delay: time.Hour}))
				}
				time.Sleep(15 * time.Second)
				east.stop()
				w.options = append(w.options, func(c *grid.Config) {
					schedule.HooksIn(&c.Backups).Restore = func(ctx context.Context, s *store.Store) error {
						_, err := w.Restore(ctx, s, o)
						time.Sleep(h.outage) // a slow start
						return err
					}
				})
				restored := w.site("restored", 1)
				if from == "end" {
					h.outage = 10 * time.Second
				}
				if from == "stream" {
					w.options, h.outage = nil, 20*time.Second // as after any time without a leader
					restored.restoreStream(&stream)
				}
				h.check(t, restored.start())
			})
		})
	}
}

// restoreStream gives the only member a store with a backup stream.
func (s *testSite) restoreStream(stream *bytes.Buffer) {
	s.disks[0] = vfs.NewMem()
	disk, err := store.Open(store.Config{Dir: "data/store", FS: s.disks[0], MemTableBytes: 1 << 20, CacheBytes: 1 << 20})
	must(s.t, err)
	must(s.t, errors.Join(backup.Restore(s.t.Context(), stream, disk, ""), disk.Close()))
}

// A watch reports a claim once, although the changelog also has its extension and its delay.
func TestAWatchReportsNoEditOfAClaim(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		for _, g := range []*grid.Grid{c.Member(0), c.Dial()} {
			records := recordsOf(t, g)
			watch, err := g.Watch(ctx, "records", grid.WatchOptions{Now: true, Claims: true})
			must(t, err)
			var kinds []grid.EventKind
			stop := time.AfterFunc(time.Second, func() {
				_, errWrite := records.Write(ctx, record{"k"})
				held, err := records.Claim(ctx, "k", grid.ClaimOptions{})
				if err = errors.Join(errWrite, err); err == nil {
					err = errors.Join(held.Extend(ctx, time.Minute), held.Nack(ctx, grid.NackOptions{Delay: time.Second}))
				}
				if err != nil {
					t.Error(err)
				}
			})
			for e, err := range watch.Events(ctx) {
				if must(t, err); e.Kind == grid.Claimed || e.Kind == grid.Released {
					kinds = append(kinds, e.Kind)
				}
				if e.Kind == grid.Released {
					break
				}
			}
			if stop.Stop(); len(kinds) != 2 {
				t.Errorf("the events are %v", kinds)
			}
		}
	})
}
