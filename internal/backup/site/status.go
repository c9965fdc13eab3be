package site

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// reportEvery is the interval between the reports of a member, and silentAfter the age at which one is taken for dead.
	reportEvery = 2 * time.Second
	silentAfter = 15 * time.Second
	// BehindAfter is the lag that raises an alarm and blocks a switch. An idle primary writes every 5 seconds.
	BehindAfter = 20 * time.Second
)

// The roles of a site.
const (
	RolePrimary  = "primary"
	RolePromoted = "promoted" // the primary, which has not written to the log yet
	RoleStandby  = "standby"
	RoleReplaced = "replaced" // a former primary that does not follow
)

// Status is all sites of a repository, the primary first.
type Status struct {
	Primary    string `json:"primary"`
	Generation uint64 `json:"generation"`
	// Until is a time, by the primary's clock, before which every acknowledged write is in the repository.
	Until time.Time `json:"until"`
	// StoredLagSeconds is the age of Until, and so the most that a failover would lose.
	StoredLagSeconds float64 `json:"stored_lag_seconds"`
	MaxLagSeconds    float64 `json:"max_lag_seconds,omitempty"`
	Sites            []Site  `json:"sites"`
}

// Site is the status of one site.
type Site struct {
	Name       string `json:"name"`
	Role       string `json:"role"`
	Generation uint64 `json:"generation"`
	// Members is the number of a standby's members that report, and Expect the number that it needs.
	Members int `json:"members,omitempty"`
	Expect  int `json:"expect,omitempty"`
	// Level is the newest that all of them know.
	Level space.Level `json:"level,omitempty"`
	// AppliedLagSeconds is the age of the state of the slowest one. It is nil while one has no complete state.
	AppliedLagSeconds *float64 `json:"applied_lag_seconds,omitempty"`
	// Blocks says what would keep a standby from serving after a promotion.
	Blocks []string `json:"blocks,omitempty"`
}

// Read returns the status of the sites of a repository. now is called after the reads, so that their time counts as lag.
func Read(ctx context.Context, r *repo.Repository, now func() time.Time) (*Status, error) {
	reports, err := r.Reports(ctx)
	if err != nil {
		return nil, err
	}
	head, err := r.Head(ctx)
	switch {
	case err != nil:
		return nil, err
	case len(head.Spans.Restorable()) == 0:
		return nil, fmt.Errorf("%w in %s (check the URL)", repo.ErrNoBackup, r.Place)
	case head.Primary.Site == "":
		return nil, repo.ErrNoSite
	}
	s := Summarize(&head.Primary, reports, now())
	if head.Number == head.Primary.Promotion.Fork.Head {
		s.Sites[0].Role = RolePromoted
	}
	return s, nil
}

// AwaitAlive blocks until as many members of a standby as it needs have reported anew, for silentAfter at most. A member that has
// just died still has a recent report.
func AwaitAlive(ctx context.Context, r *repo.Repository, name string) error {
	ctx, cancel := context.WithTimeout(ctx, silentAfter)
	defer cancel()
	before, err := r.Reports(ctx)
	for err == nil && backoff.Pause(ctx, pollEvery) {
		var now []repo.Progress
		now, err = r.Reports(ctx)
		now = slices.DeleteFunc(now, func(p repo.Progress) bool {
			return p.Site != name || slices.ContainsFunc(before, func(old repo.Progress) bool { return old.Site == name && old.Member == p.Member && old.At.Equal(p.At) })
		})
		if len(now) > 0 && len(now) >= now[0].Expect {
			return nil
		}
	}
	if ctx.Err() != nil {
		return fmt.Errorf("not all its members have reported within %s", silentAfter)
	}
	return err
}

// Summarize judges the reports, which are ordered by site. Lags are ages, so they grow while nobody writes. A clock that is behind
// the primary's would make them too small, so each is at least what a member has measured with its monotonic clock.
func Summarize(p *repo.Primary, reports []repo.Progress, now time.Time) *Status {
	s := &Status{
		Primary: p.Site, Generation: p.Generation, Until: p.Until, MaxLagSeconds: p.MaxLag.Seconds(),
		Sites: []Site{{Name: p.Site, Role: RolePrimary, Generation: p.Generation, Level: p.Level}},
	}
	stored := max(now.Sub(p.Until), 0)
	for len(reports) > 0 {
		n := slices.IndexFunc(reports, func(r repo.Progress) bool { return r.Site != reports[0].Site })
		if n < 0 {
			n = len(reports)
		}
		if reports[0].Site != p.Site {
			s.Sites = append(s.Sites, standbyOf(p, reports[:n], now))
		}
		for i := range reports[:n] {
			if reports[i].Applied.Equal(p.Until) {
				stored = max(stored, reports[i].Lag)
			}
		}
		reports = reports[n:]
	}
	if from := p.Promotion.From; from != "" && s.Find(from) == nil {
		s.Sites = append(s.Sites, Site{Name: from, Role: RoleReplaced, Generation: p.Promotion.Generation, Blocks: []string{"no member follows the backup"}})
	}
	s.StoredLagSeconds = stored.Seconds()
	return s
}

// standbyOf sums up the reports of one site. Members that have fallen silent are left out, unless the site needs them.
func standbyOf(p *repo.Primary, reports []repo.Progress, now time.Time) Site {
	// Either time may come from a clock that differs from the caller's.
	live := slices.DeleteFunc(slices.Clone(reports), func(r repo.Progress) bool {
		return now.Sub(r.At).Abs() > silentAfter && now.Sub(r.Applied).Abs() > BehindAfter
	})
	newest := slices.MaxFunc(reports, func(a, b repo.Progress) int { return a.At.Compare(b.At) })
	s := Site{Name: newest.Site, Role: RoleStandby, Generation: newest.Generation, Members: len(live), Expect: newest.Expect, Level: newest.Level}
	for i := range live { // a member that joined later may have been given none
		s.Expect = max(s.Expect, live[i].Expect)
	}
	if s.Members == 0 {
		live, s.Blocks = reports, []string{"no member has reported since " + newest.At.UTC().Format(repo.TimeFormat)}
	} else if s.Members < s.Expect {
		live, s.Blocks = reports, []string{fmt.Sprintf("only %d of the %d members that it needs report", s.Members, s.Expect)}
	}
	if s.Expect > 0 && s.Members >= 2*s.Expect {
		s.Blocks = append(s.Blocks, fmt.Sprintf("its %d members could form two clusters of %d, which would both serve "+
			"(give each cluster its own --site, or raise --expect)", s.Members, s.Expect))
	}
	if p.Removed {
		s.Blocks = append(s.Blocks, "the primary has removed the backup")
	}
	lag, complete := time.Duration(0), true
	for i := range live {
		r := &live[i]
		lag, complete, s.Level = max(lag, now.Sub(r.Applied), r.Lag), complete && !r.Applied.IsZero(), min(s.Level, r.Level)
		switch {
		case r.Trouble != "":
			s.Blocks = append(s.Blocks, "member "+r.Member+": "+r.Trouble)
		case r.Level < p.Level:
			s.Blocks = append(s.Blocks, fmt.Sprintf("member %s knows levels up to %d, and the grid is at %d (start it with the newer release)", r.Member, r.Level, p.Level))
		}
	}
	if complete {
		s.AppliedLagSeconds = new(lag.Seconds())
	}
	return s
}

// Find returns a site by its name, or nil.
func (s *Status) Find(name string) *Site {
	if i := slices.IndexFunc(s.Sites, func(x Site) bool { return x.Name == name }); i >= 0 {
		return &s.Sites[i]
	}
	return nil
}

// BlocksPromotion returns why a site that is not the primary should not be promoted, or nothing.
func (s *Status) BlocksPromotion(name string) []string {
	target := s.Find(name)
	if target == nil {
		names := make([]string, len(s.Sites))
		for i := range s.Sites {
			names[i] = s.Sites[i].Name
		}
		return []string{"no member has ever reported as site " + name + ", and the sites are " + strings.Join(names, ", ")}
	}
	if s.Sites[0].Role == RolePromoted {
		return append(slices.Clone(target.Blocks), "site "+s.Primary+" has just been promoted, and may be starting")
	}
	return target.Blocks
}

// Problem returns the first reason why a standby could not take over at once, or "".
func (s *Site) Problem() string {
	switch blocked := cmp.Or(s.Blocks...); {
	case blocked != "":
		return blocked
	case s.AppliedLagSeconds == nil:
		return "it is loading a snapshot"
	case *s.AppliedLagSeconds > BehindAfter.Seconds():
		return fmt.Sprintf("it is %.0f seconds behind", *s.AppliedLagSeconds)
	}
	return ""
}
