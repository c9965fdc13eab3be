package repo

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup"
)

// TimeFormat is how messages print a time: RFC 3339 with milliseconds.
const TimeFormat = "2006-01-02T15:04:05.000Z07:00"

// ErrNoBackup means that a repository has no complete snapshot.
var ErrNoBackup = errors.New("backup: there is no complete backup")

// Snapshot is a complete snapshot in the catalog.
type Snapshot struct {
	// Log is the first log object that can have later changes. It also names the snapshot.
	Log   uint64    `json:"log"`
	At    time.Time `json:"at"`
	Parts uint64    `json:"parts"`
	Bytes int64     `json:"bytes"` // before compression
	// Steady is the steady time at At. It is zero if an earlier release has written the catalog.
	Steady time.Time `json:"steady,omitzero"`
	// Through is set if the clock was set after the cut. At is then the time of the mark in that log object, and a restore
	// applies the log up to there, whatever its times. Age is about how long before At the cut was made.
	Through uint64        `json:"through,omitempty"`
	Age     time.Duration `json:"age_ns,omitempty"`
}

// Span is an unbroken range of the log. It can be restored to any time from its first snapshot to Until.
type Span struct {
	Snapshots []Snapshot `json:"snapshots"` // oldest first; empty while the first is being written
	Until     time.Time  `json:"until"`     // the time of the last mark
	Last      uint64     `json:"last"`      // the log object with that mark
	// Gap says why the span has ended. It is empty for the one that is being written.
	Gap string `json:"gap,omitempty"`
	// Held is set if the span is kept only as the fork of a failover. It is the log object of that promotion.
	Held uint64 `json:"held,omitempty"`
	// Steady is the steady time at Until, or zero as in a Snapshot.
	Steady time.Time `json:"steady,omitzero"`
	// Stepped says that the span has ended because the clock was set. The next one continues its changes.
	Stepped bool `json:"stepped,omitempty"`
}

// Catalog lists the spans of a repository, oldest first. Only the last can be without a snapshot. It is
// copied on write, so a Catalog can be shared.
type Catalog []Span

// Restorable returns the spans that have a snapshot.
func (c Catalog) Restorable() Catalog {
	if n := len(c); n > 0 && len(c[n-1].Snapshots) == 0 {
		return c[:n-1]
	}
	return c
}

// Open returns the span that is being written, or nil.
func (c Catalog) Open() *Span {
	if n := len(c); n > 0 && c[n-1].Gap == "" {
		return &c[n-1]
	}
	return nil
}

// Snapshots returns the snapshots of all spans, oldest first.
func (c Catalog) Snapshots() (all []Snapshot) {
	for i := range c {
		all = append(all, c[i].Snapshots...)
	}
	return all
}

// find returns the span that has a time, and the snapshot to start from. The zero time means the latest.
func (c Catalog) find(at time.Time) (span *Span, from Snapshot, to time.Time, err error) {
	if c = c.Restorable(); len(c) == 0 {
		return nil, from, at, ErrNoBackup
	}
	if at.IsZero() {
		at = c[len(c)-1].Until
	}
	if span = c.spanAt(at); span != nil {
		for _, s := range slices.Backward(span.Snapshots) {
			if !at.Before(s.At) {
				return span, s, at, nil
			}
		}
	}
	return nil, from, at, fmt.Errorf("backup: %s is outside every span; %s", at.UTC().Format(TimeFormat), c.describe())
}

func (c Catalog) describe() string {
	spans := make([]string, len(c))
	for i := range c {
		spans[i] = c[i].Snapshots[0].At.UTC().Format(TimeFormat) + " to " + c[i].Until.UTC().Format(TimeFormat)
	}
	return "these times can be restored: " + strings.Join(spans, ", ")
}

// pruned returns the catalog without what only steady times before cutoff need. The newest snapshot always stays,
// and so does the end of each span that ends at one of the forks.
func (c Catalog) pruned(cutoff time.Time, forks ...backup.Point) Catalog {
	var held Catalog
	for ; len(c.Restorable()) > 1 && c[0].steady().Before(cutoff); c = c[1:] {
		if span, ok := c[0].heldFor(forks); ok {
			held = append(held, span)
		}
	}
	c = slices.Clone(c)
	for len(c) > 0 && len(c[0].Snapshots) > 1 && !c[0].Snapshots[1].steady().After(cutoff) {
		c[0].Snapshots = c[0].Snapshots[1:]
	}
	return append(held, c...)
}

// sweepable reports whether any log object from first to last lies before the first snapshot, or between a held span and
// the next. The catalog must have a snapshot.
func (c Catalog) sweepable(first, last uint64) bool {
	c = c.Restorable()
	for i := 1; i < len(c); i++ {
		if c[i-1].Held != 0 && last > c[i-1].Held && first < c[i].Snapshots[0].Log {
			return true
		}
	}
	return first < c[0].Snapshots[0].Log
}

// ParseTime reads a time in RFC 3339. It refuses one without a zone, which would depend on the machine.
func ParseTime(text string) (time.Time, error) {
	at, err := time.Parse(time.RFC3339, strings.Replace(text, " ", "T", 1))
	if err != nil || at.IsZero() {
		return at, fmt.Errorf("backup: %q is not a time with a zone, such as 2026-12-29T11:47:00Z or 2026-12-29T12:47:00+01:00", text)
	}
	return at, nil
}

// resolve is find for a time as a user has written it, or "". Its errors list the spans.
func (c Catalog) resolve(text string) (span *Span, from Snapshot, to time.Time, err error) {
	if text != "" && len(c.Restorable()) > 0 {
		if to, err = ParseTime(text); err != nil {
			return nil, from, to, fmt.Errorf("%w; %s", err, c.Restorable().describe())
		}
	}
	return c.find(to)
}
