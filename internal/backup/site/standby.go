package site

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// pollEvery is the pause after a member has found no further log object, and retryAfter that after an error.
	pollEvery  = 200 * time.Millisecond
	retryAfter = time.Second
	// reportTime limits one report, and the deletion of the reports at the end.
	reportTime = 5 * time.Second
	// driftShare is the part of MaxLag that a promoted member waits in addition, for clocks that run at different rates.
	driftShare = 50
)

// Config is what a Standby works with.
type Config struct {
	Repository *repo.Repository
	// Store is overwritten.
	Store        *store.Store
	Site, Member string
	// Expect is the number of members that form the site's cluster.
	Expect int
	// Check returns why this member could not serve a grid with an account, or nil. It must not block.
	Check  func(*backup.Account) error
	Wall   func() time.Time
	Logger *slog.Logger
}

// Standby is one member of a standby site.
type Standby struct {
	Config
	follower *repo.Follower
	changed  chan struct{} // signals progress that is worth a report at once

	mu      sync.Mutex // guards the fields below
	primary repo.Primary
	applied time.Time
	// primaryAt and appliedAt are when primary.Until and applied last changed, on the monotonic clock.
	primaryAt, appliedAt time.Time
	trouble              string
}

// NewStandby returns a Standby that has read nothing yet.
func NewStandby(c Config) *Standby {
	now := time.Now()
	return &Standby{Config: c, follower: c.Repository.Follow(c.Store, c.Site), changed: make(chan struct{}, 1), primaryAt: now, appliedAt: now}
}

// Run follows the backup until the site has been promoted, and returns that promotion once a member can start from the store. It
// retries every error, and returns only ctx's, or repo.ErrBegun.
func (s *Standby) Run(ctx context.Context) (repo.Primary, error) {
	reporting, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { s.report(reporting) })
	err := s.follow(ctx)
	stop()
	running.Wait()
	if ctx.Err() == nil {
		withdrawing, cancel := context.WithTimeout(ctx, reportTime)
		defer cancel()
		_ = s.Repository.Withdraw(withdrawing, s.Site, s.Member) // the reports of the primary's site are ignored
	}
	return s.follower.Head().Primary, err
}

func (s *Standby) follow(ctx context.Context) error {
	for {
		promoted, err := s.follower.Poll(ctx)
		if errors.Is(err, repo.ErrBegun) {
			return err
		}
		if err == nil {
			err = s.check()
		}
		if s.note(ctx, err); err == nil && promoted {
			if err = s.finish(ctx); err == nil {
				return nil
			}
			s.note(ctx, err)
		}
		pause := pollEvery
		if err != nil {
			pause = retryAfter
		}
		if !backoff.Pause(ctx, pause) {
			return context.Cause(ctx)
		}
	}
}

func (s *Standby) check() error {
	if level := s.follower.Head().Primary.Level; level > space.NewestLevel {
		return fmt.Errorf("the grid is at level %d, and this program knows levels up to %d (start it with the newer release)", level, space.NewestLevel)
	}
	if account := s.follower.Account(); account != nil {
		return s.Check(account)
	}
	return nil
}

// finish waits until the old primary has stopped by itself, and then completes the store. The wait begins after this member has
// read the promotion, and so after the old primary's last put.
func (s *Standby) finish(ctx context.Context) error {
	p := s.follower.Head().Primary
	s.Logger.Info("this site has been promoted", "generation", p.Generation, "until", p.Until.UTC().Format(repo.TimeFormat), "wait", p.Promotion.Wait)
	if wait := p.Promotion.Wait; wait > 0 {
		select {
		case <-time.After(wait + wait/driftShare):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return s.follower.Finish(ctx, s.Wall())
}

// note publishes the follower's progress, and logs a change of its trouble.
func (s *Standby) note(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	var trouble string
	if err != nil {
		trouble = err.Error()
	}
	primary, applied := s.follower.Head().Primary, s.follower.Applied()
	s.mu.Lock()
	news := (trouble == "") != (s.trouble == "") || applied.IsZero() != s.applied.IsZero()
	if !primary.Until.Equal(s.primary.Until) {
		s.primaryAt = time.Now()
	}
	if !applied.Equal(s.applied) {
		s.appliedAt = time.Now()
	}
	s.primary, s.applied, s.trouble = primary, applied, trouble
	s.mu.Unlock()
	if !news {
		return
	}
	if wake.Signal(s.changed); err != nil {
		s.Logger.Warn("this standby member cannot follow, and keeps trying", "err", err)
	} else {
		s.Logger.Info("this standby member follows", "primary", primary.Site, "generation", primary.Generation)
	}
}

// Progress returns what the member would report now.
func (s *Standby) Progress() repo.Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return repo.Progress{
		Site: s.Site, Member: s.Member, At: s.Wall().UTC(), Applied: s.applied, Lag: time.Since(s.appliedAt),
		Generation: s.primary.Generation, Expect: s.Expect, Level: space.NewestLevel, Trouble: s.trouble,
	}
}

// Lags returns the lags by this member's clocks. While it has no state, they count from when it lost that, or started.
func (s *Standby) Lags() (stored, applied time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	age := func(at, seen time.Time) time.Duration {
		if at.IsZero() {
			return time.Since(seen)
		}
		return max(s.Wall().Sub(at), time.Since(seen))
	}
	return age(s.primary.Until, s.primaryAt), age(s.applied, s.appliedAt)
}

// report writes the progress until ctx ends. It writes nothing before the log has named a primary, so that a wrong URL leaves no
// trace, and a volume that is not mounted gets no directories.
func (s *Standby) report(ctx context.Context) {
	for failing := false; ; {
		select {
		case <-s.changed:
		case <-time.After(reportEvery):
		case <-ctx.Done():
			return
		}
		if p := s.Progress(); p.Generation != 0 {
			limited, cancel := context.WithTimeout(ctx, reportTime)
			err := s.Repository.Report(limited, &p)
			if cancel(); err != nil && !failing && ctx.Err() == nil {
				s.Logger.Warn("this standby member cannot report its progress, so the other sites take it for dead", "err", err)
			}
			failing = err != nil
		}
	}
}
