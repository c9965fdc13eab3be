package repo

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// Loss records that objects of the catalog have disappeared from the bucket. While a head has one, nothing may be swept:
// the objects may return, as those of a volume do that was not mounted.
type Loss struct {
	At     time.Time `json:"at"`
	Object string    `json:"object"` // the first one that was missed
	// Steady is the steady time at At, or zero as in a Snapshot.
	Steady time.Time `json:"steady,omitzero"`
}

// Audit returns the part of a catalog that the bucket has the objects for, and the name of the first missing object, or ""
// if it has all. It lists the objects instead of reading them, so only Verify finds one that was changed. An open span
// stays open, but may be left without a snapshot.
func (r *Repository) Audit(ctx context.Context, c Catalog) (intact Catalog, missing string, err error) {
	a := auditor{r: r, listed: map[string][]uint64{}}
	for i := range c {
		intact = append(intact, a.split(ctx, &c[i])...)
	}
	return intact, a.missing, a.err
}

// SpotCheck is a cheap form of Audit, with three listings at most. It looks for the newest snapshot, and for the log
// objects near both ends of the log since.
func (r *Repository) SpotCheck(ctx context.Context, c Catalog) (missing string, err error) {
	if c = c.Restorable(); len(c) == 0 {
		return "", nil
	}
	a, span := auditor{r: r, listed: map[string][]uint64{}}, &c[len(c)-1]
	s := span.Snapshots[len(span.Snapshots)-1]
	a.hasSnapshot(ctx, s)
	a.logEnd(ctx, s.Log, min(span.Last, s.Log-s.Log%logsPerDir+logsPerDir-1))
	a.logEnd(ctx, max(s.Log, span.Last-span.Last%logsPerDir), span.Last)
	return a.missing, a.err
}

// auditor looks for objects, and lists each directory once. After an error its results are void.
type auditor struct {
	r       *Repository
	listed  map[string][]uint64
	missing string
	err     error
}

// split returns the spans that are left of one: each run of snapshots, with the log up to the first missing object.
func (a *auditor) split(ctx context.Context, span *Span) (parts Catalog) {
	var end uint64 // the first log object that the last part lacks
	for _, s := range span.Snapshots {
		if !a.hasSnapshot(ctx, s) {
			continue
		}
		if s.Through != 0 && a.logEnd(ctx, s.Log, s.Through) <= s.Through {
			continue // it does not reach its time
		}
		if len(parts) == 0 || s.Log > end {
			end = a.logEnd(ctx, s.Log, span.Last)
			parts = append(parts, a.before(ctx, span, s, end))
		}
		if last := &parts[len(parts)-1]; end > span.Last || !s.At.After(last.Until) && s.Log <= last.Last+1 {
			last.Snapshots = append(last.Snapshots, s)
		} else {
			parts = append(parts, Span{Snapshots: []Snapshot{s}, Until: s.At, Steady: s.Steady, Last: s.Log - 1, Gap: last.Gap})
		}
	}
	if span.Gap == "" && parts.Open() == nil {
		parts = append(parts, Span{Until: span.Until, Steady: span.Steady, Last: span.Last})
	}
	return parts
}

// before returns a span without snapshots that ends at the last mark before a log object, and has the time of s.
func (a *auditor) before(ctx context.Context, span *Span, s Snapshot, end uint64) Span {
	if end > span.Last {
		return Span{Until: span.Until, Steady: span.Steady, Last: span.Last, Gap: span.Gap, Stepped: span.Stepped}
	}
	part := Span{Until: s.At, Steady: s.Steady, Last: max(s.Log-1, s.Through), Gap: logName(end) + " is missing"}
	if end > s.Log && a.err == nil {
		var h Head
		h, a.err = a.r.head(ctx, end-1)
		if open := h.Spans.Open(); open != nil && open.Last >= s.Log && !open.Until.Before(s.At) {
			part.Until, part.Steady, part.Last = open.Until, open.Steady, open.Last
		}
	}
	return part
}

func (a *auditor) hasSnapshot(ctx context.Context, s Snapshot) bool {
	for part := range s.Parts + 1 {
		if !a.has(ctx, snapshotDirName(s.Log), part) {
			a.missing = cmp.Or(a.missing, partName(s.Log, part))
			return false
		}
	}
	return true
}

// logEnd returns the first missing log object from first on, or one above last.
func (a *auditor) logEnd(ctx context.Context, first, last uint64) uint64 {
	for n := first; n <= last; n++ {
		if !a.has(ctx, logDirName(n/logsPerDir), n%logsPerDir) {
			a.missing = cmp.Or(a.missing, logName(n))
			return n
		}
	}
	return last + 1
}

func (a *auditor) has(ctx context.Context, dir string, n uint64) bool {
	numbers, ok := a.listed[dir]
	if !ok && a.err == nil {
		numbers, a.err = a.r.numbers(ctx, dir)
		a.listed[dir] = numbers
	}
	_, found := slices.BinarySearch(numbers, n)
	return found
}
