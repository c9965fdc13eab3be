//go:build proof

package sites

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	sitestatus "github.com/spacegrid/spacegrid/internal/backup/site"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// alarmTime is how soon after a fault its alarm must be raised.
	alarmTime = 30 * time.Second
	// lookEvery is the pause between two readings of the lags.
	lookEvery = 500 * time.Millisecond

	storedLag, appliedLag = "spacegrid_site_stored_lag_seconds", "spacegrid_site_applied_lag_seconds"
	behindAlarm           = `spacegrid_alarm\{[^}]*"standby-behind"`
)

// outage is a fault that keeps a write from the standby.
type outage struct {
	name string
	// since is when a write was acknowledged that the standby cannot have, so the real lag is at least its age.
	since time.Time
	// unstored says that the repository lacks the write too, and frozen that the first follower cannot answer.
	unstored, frozen bool
}

// The storage is away until the changelog has been trimmed, a follower is frozen, and an object is damaged. Each raises an alarm within
// 30 seconds, and no lag that is reported is below the real one. Afterwards the standby catches up, and a switch loses nothing.
func TestLagIsReported(t *testing.T) {
	s := newStage(t, newS3(t))
	l := s.startLoad(s.client, newLedger(), loadOptions{})
	acknowledged := func() time.Time {
		await(t, "write", func(ctx context.Context) error {
			return failure(l.spaces[briefSpace].Write(ctx, item{ID: "probe"}))
		})
		return time.Now()
	}

	healPrimary, healStandby := s.storage.cutOff(s.primary.name), s.storage.cutOff(s.standby.name)
	s.watch(outage{name: "the storage is away", since: acknowledged(), unstored: true})
	s.fillChangelog()
	l.awaitProgress()
	healPrimary()
	healStandby()
	s.awaitHead("a new span follows the gap", func(h *repo.Head) bool { return len(h.Spans.Restorable()) > 1 })
	s.awaitCalm()

	must(t, s.standby.Member(0).Pause(t.Context()))
	s.watch(outage{name: "a follower is frozen", since: acknowledged(), frozen: true})
	must(t, s.standby.Member(0).Resume())
	s.awaitCalm()

	healStandby = s.storage.cutOff(s.standby.name)
	target := s.awaitHead("read the log", func(*repo.Head) bool { return true }).Number + 1
	s.awaitHead("the log goes on", func(h *repo.Head) bool { return h.Number > target })
	must(t, s.storage.overwrite(t.Context(), logName(target)))
	healStandby()
	s.watch(outage{name: "an object is damaged", since: acknowledged()})
	s.mustRun(s.primary, "backup", "now", backupName)
	s.awaitCalm()

	s.mustRun(s.primary, "site", "switch", s.standby.name)
	s.changeRoles()
	l.awaitProgress()
	l.stop()
	s.settle("after the outages", l.ledger)
}

// watch compares the lags of site status and of the metrics with the real one, until the alarm is raised at each site that answers.
func (s *stage) watch(o outage) {
	sites := []*site{s.primary, s.standby}
	if o.frozen {
		sites = sites[:1]
	}
	for ; len(sites) > 0; backoff.Pause(s.Context(), lookEvery) {
		s.checkStatus(o)
		for i, x := range slices.Backward(sites) {
			least := time.Since(o.since)
			metrics := s.metrics(x)
			s.checkLag(o, "the metrics of "+x.name, least, highest(metrics, storedLag), highest(metrics, appliedLag))
			switch raised := highest(metrics, behindAlarm); {
			case raised != nil && *raised > 0:
				s.Logf("%s: %s raises the alarm after %s", o.name, x.name, least.Round(time.Second))
				sites = append(sites[:i], sites[i+1:]...)
			case least > alarmTime:
				s.Fatalf("%s: %s has no alarm after %s", o.name, x.name, least)
			}
		}
	}
}

func (s *stage) checkStatus(o outage) {
	least := time.Since(o.since)
	var status sitestatus.Status
	s.ask(&status, nil, "site", "status")
	s.checkLag(o, "site status", least, &status.StoredLagSeconds, status.Find(s.standby.name).AppliedLagSeconds)
}

// checkLag fails if a lag is below the real one. A lag that is nil is not reported.
func (s *stage) checkLag(o outage, source string, least time.Duration, stored, applied *float64) {
	if o.unstored && stored != nil && *stored < least.Seconds() {
		s.Errorf("%s: a stored lag of %.2fs in %s, and it is at least %s", o.name, *stored, source, least)
	}
	if applied != nil && *applied < least.Seconds() {
		s.Errorf("%s: an applied lag of %.2fs in %s, and it is at least %s", o.name, *applied, source, least)
	}
}

// metrics returns those of all members of a site.
func (s *stage) metrics(x *site) (all string) {
	for i := range x.Members() {
		_, text, err := s.get(s.Context(), x, i, "/metrics")
		must(s, err)
		all += text
	}
	return all
}

// highest returns the highest value of the series that begin with a pattern, or nil if there are none.
func highest(metrics, pattern string) (most *float64) {
	for _, found := range regexp.MustCompile(`(?m)^`+pattern+`.* (\S+)$`).FindAllStringSubmatch(metrics, -1) {
		if value, err := strconv.ParseFloat(found[1], 64); err == nil && (most == nil || value > *most) {
			most = &value
		}
	}
	return most
}

// awaitCalm waits until the standby follows, and both sites report its lag without an alarm.
func (s *stage) awaitCalm() {
	s.awaitFollowing(s.standby)
	await(s, "the alarm ends", func(context.Context) error {
		for _, x := range []*site{s.primary, s.standby} {
			metrics := s.metrics(x)
			lag, raised := highest(metrics, appliedLag), highest(metrics, behindAlarm)
			if lag == nil || highest(metrics, storedLag) == nil || *lag > alarmTime.Seconds()/3 || raised != nil && *raised > 0 {
				return fmt.Errorf("%s lacks a lag, or is behind", x.name)
			}
		}
		return nil
	})
}
