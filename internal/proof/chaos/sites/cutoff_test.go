//go:build proof

package sites

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
)

const (
	skew   = 10 * time.Minute
	maxLag = 5 * time.Second
	// refusalTime is how long a write is tried at a site that must refuse it.
	refusalTime = time.Second
)

// fence is a row in PostgreSQL that takes only rising tokens.
type fence struct {
	testing.TB
	mu       sync.Mutex
	conn     *pgx.Conn
	accepted []string // the sites, in order
}

func (f *fence) offer(site string) func(token uint64) {
	return func(token uint64) {
		f.mu.Lock()
		defer f.mu.Unlock()
		done, err := f.conn.Exec(f.Context(), "UPDATE fence SET token = $1 WHERE token < $1", int64(token))
		if err != nil && f.Context().Err() == nil {
			f.Error(err)
		}
		if done.RowsAffected() == 1 {
			f.accepted = append(f.accepted, site)
		}
	}
}

// audit checks that the row has taken the old site and then the new one, and never went back.
func (f *fence) audit(old, next string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := slices.Compact(f.accepted); !slices.Equal(got, []string{old, next}) {
		f.Errorf("the row has taken the tokens of %v", got)
	}
	f.accepted = nil
}

// A primary is cut off from the storage, and the standby is promoted. The clocks are ten minutes apart. A row that checks tokens never
// takes the old site after the new one, also when that restarts or makes a cold start, and its tail has all that it acknowledged.
// With --max-lag, no acknowledgement of the old site follows the first of the new one.
func TestAPrimaryThatIsCutOff(t *testing.T) {
	s := newStage(t, newS3(t))
	conn, _ := startPostgres(t)
	must(t, failure(conn.Exec(t.Context(), "CREATE TABLE fence AS SELECT 0::bigint AS token")))
	row := &fence{TB: t, conn: conn}
	for _, m := range s.primary.All() {
		must(t, m.SetClock(skew))
	}

	s.cutAndPromote(row, func(old, _ *load) {
		old.awaitProgress() // both sites serve
		s.standby.KillAll()
		old.abort()
		must(t, s.standby.StartAll())
		s.wantRefusal(old, "has not read its backup")
		must(t, s.standby.StopAll())
		for _, m := range s.standby.All() {
			must(t, m.RemoveLogs())
		}
		must(t, s.standby.StartAll())
		s.wantRefusal(old, "has not read its backup")
	})

	s.setBackup("--max-lag", maxLag.String())
	s.awaitHead("the limit is stored", func(h *repo.Head) bool { return h.Primary.MaxLag == maxLag })
	s.cutAndPromote(row, func(old, next *load) {
		old.abort()
		s.wantRefusal(old, "--max-lag")
		if !old.lastSuccess.Before(next.firstSuccess) {
			t.Errorf("the old site has acknowledged a write %s after the new one", old.lastSuccess.Sub(next.firstSuccess))
		}
		t.Logf("with --max-lag, no site acknowledged a write for %s", next.firstSuccess.Sub(old.lastSuccess).Round(time.Millisecond))
	})
}

// cutAndPromote runs a load at each site, by a client that knows only that site. meanwhile must end the old one's.
func (s *stage) cutAndPromote(row *fence, meanwhile func(old, next *load)) {
	ledger, from := newLedger(), s.primary
	old := s.startLoad(s.dial(from), ledger, loadOptions{locked: row.offer(from.name)})
	old.awaitProgress()
	s.awaitFollowing(s.standby)
	before := s.awaitHead("read the log", func(*repo.Head) bool { return true }).Number
	s.awaitHead("the first writes are stored", func(h *repo.Head) bool { return h.Number > before+1 })
	heal := s.storage.cutOff(from.name)
	s.mustRun(nil, "site", "promote", s.standby.name, "--yes", "--wait", "0")
	g := s.dial(s.standby)
	next := s.startLoad(g, ledger, loadOptions{locked: row.offer(s.standby.name)})
	s.changeRoles()
	next.awaitProgress()
	meanwhile(old, next)
	heal()
	s.awaitReplaced(from)
	s.wantRefusal(old, "site "+s.primary.name+" is the primary")
	next.awaitProgress()
	next.stop()
	row.audit(from.name, s.primary.name)

	now := s.observe(g)
	s.failOn("the new primary", s.settled.differences(now, true), judgeEntries(now.without(s.settled)))
	_, tail := s.saveTail(from)
	s.auditWithTail(old, now, tail)
	s.settled = now
	s.rejoin(from)
}

// wantRefusal checks that the former primary refuses a write for a reason, and grants no lock.
func (s *stage) wantRefusal(old *load, reason string) {
	s.Helper()
	s.awaitAnswer(s.standby, "/primaryz", http.StatusServiceUnavailable, reason)
	refusal := func(step func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(s.Context(), refusalTime)
		defer cancel()
		err := step(ctx)
		if err == nil {
			s.Fatalf("site %s has served a request", s.standby.name)
		}
		return err
	}
	await(s, "a refusal that says "+reason, func(context.Context) error {
		if err := refusal(old.count); !strings.Contains(err.Error(), reason) {
			return err
		}
		return nil
	})
	_ = refusal(old.lock()) // a wait for a lock ends with the error of its context
}
