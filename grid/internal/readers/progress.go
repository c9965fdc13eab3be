package readers

import (
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

const (
	// maxHeads limits the measurements that a lagging reader keeps. Later ones are skipped, which
	// understates the lag until it has caught up with those.
	maxHeads = 4096
	// reloadNotice is how long a status tells of a load that a lost position has forced.
	reloadNotice = time.Hour
)

// progress is the status of a run. Its methods may be called concurrently.
type progress struct {
	mu         sync.Mutex
	status     overview.Reader
	heads      []measuredHead // those that the reader has not reached, oldest first
	reloadedAt time.Time

	// adopted are the layouts that the current attempt works with, and seen the latest that were read.
	adopted, seen observedLayouts
	migrating     bool   // spaces may not match the adopted layouts yet
	migrateIssue  string // why the host cannot change that

	constraints     [][]overview.ReaderConstraint // of each table; never modified
	constraintIssue string                        // why they may be out of date
	// leftOut is nil until a writer has reported it. guarded is what the constraints account for. Neither is modified.
	leftOut, guarded leftOutRows
}

// measuredHead is the end of the database's log at some time.
type measuredHead struct {
	head uint64
	at   time.Time
}

// read returns a copy of the status. The lag is the age of the oldest head that has not been reached.
func (p *progress) read() overview.Reader {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.status
	s.Tables = slices.Clone(s.Tables)
	if p.dropReachedLocked(); len(p.heads) > 0 && s.State == overview.ReaderFollowing {
		s.LagMillis = time.Since(p.heads[0].at).Milliseconds()
	}
	if time.Since(p.reloadedAt) > reloadNotice {
		s.Reloaded = ""
	}
	for i := range p.seen.layouts {
		s.Warnings = append(s.Warnings, p.seen.layouts[i].Warnings...)
	}
	for _, issue := range []string{p.migrateIssue, p.constraintIssue} {
		if issue != "" {
			s.Warnings = append(s.Warnings, issue)
		}
	}
	if p.settledLocked() && (p.migrating || p.seen.differ(&p.adopted)) {
		s.State = overview.ReaderLoading
	}
	if s.Trouble != "" {
		s.State = overview.ReaderWaiting
	}
	return s
}

func (p *progress) rounds() overview.Rounds {
	p.mu.Lock()
	defer p.mu.Unlock()
	return *overview.RoundsOf(&p.status)
}

// settledLocked reports whether the host is past its load.
func (p *progress) settledLocked() bool {
	return p.status.State == overview.ReaderFollowing || p.status.State == overview.ReaderLoaded
}

// outdated reports whether a new attempt should begin because a table has been altered. A load is not interrupted.
func (p *progress) outdated() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.settledLocked() && p.seen.differ(&p.adopted)
}

// observe records layouts, unless later ones are known or their read has failed. With adopt, they are those of the current attempt.
func (p *progress) observe(o observedLayouts, adopt bool) {
	p.update(func(*overview.Reader) {
		if adopt {
			p.adopted, p.migrateIssue = o, ""
		}
		if o.layouts != nil && !o.began.Before(p.seen.began) {
			p.seen = o
		}
	})
}

func (p *progress) setMigrating(migrating bool) {
	p.update(func(*overview.Reader) { p.migrating = migrating })
}

func (p *progress) setMigrateIssue(text string) {
	p.update(func(*overview.Reader) { p.migrateIssue = text })
}

func (p *progress) dropReachedLocked() {
	p.heads = slices.DeleteFunc(p.heads, func(h measuredHead) bool { return h.head <= p.status.Position })
}

func (p *progress) update(change func(*overview.Reader)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.status)
}

// measured records the state of the database's log. After an error the head is unknown.
func (p *progress) measured(log source.Log, err error, now time.Time) {
	p.update(func(s *overview.Reader) {
		if s.Head = uint64(log.Head); err != nil {
			return
		}
		s.RetainedBytes = log.Retained
		if p.dropReachedLocked(); len(p.heads) < maxHeads {
			p.heads = append(p.heads, measuredHead{s.Head, now})
		}
	})
}

// fail records why the reader waits. That stands until it makes progress.
func (p *progress) fail(err error) {
	p.update(func(s *overview.Reader) { s.Trouble = err.Error() })
}

// reloaded records why the tables are loaded again. Earlier heads may be of another server.
func (p *progress) reloaded(reason error) {
	p.update(func(s *overview.Reader) { s.Reloaded, p.reloadedAt, p.heads = reason.Error(), time.Now(), nil })
}

func (p *progress) setTables(tables []source.Table) {
	p.update(func(s *overview.Reader) {
		for _, t := range tables {
			s.Tables = append(s.Tables, overview.ReaderTable{Table: t.Name, Space: t.Space, Owner: string(t.Owner), OnMiss: t.OnMiss, LocalReads: t.LocalReads, NewRowsOnly: t.NewRowsOnly})
		}
	})
}

func (p *progress) setEstimates(rows []int64) {
	p.update(func(s *overview.Reader) {
		for i := range rows {
			s.Tables[i].Estimate = rows[i]
		}
	})
}

// setLoaded records whether a table is complete. One that is not starts from no rows.
func (p *progress) setLoaded(table int, loaded bool) {
	p.update(func(s *overview.Reader) {
		if s.Tables[table].Loaded = loaded; !loaded {
			s.Tables[table].Rows = 0
		}
	})
}
