package repo

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
)

// maxDamage is the number of damaged objects after which Verify stops.
const maxDamage = 100

// Report is the result of Verify.
type Report struct {
	Spans   Catalog
	Objects uint64
	// Damage names the objects that are missing or not as they were written; of a snapshot, the first.
	Damage []error
}

// Verify reads every object that a restore could need. It checks the checksums, and that the changes
// continue each snapshot without a gap. It returns an error only if it could not find out.
func (r *Repository) Verify(ctx context.Context) (*Report, error) {
	v := verifier{r: r}
	head, err := r.Head(ctx)
	if v.Spans = head.Spans.Restorable(); err == nil && len(v.Spans) == 0 {
		return nil, fmt.Errorf("%w in %s (check the URL)", ErrNoBackup, r.Place)
	}
	v.note(err)
	for i := 0; i < len(v.Spans) && v.continues(); i++ {
		v.span(ctx, &v.Spans[i])
	}
	return &v.Report, v.err
}

// verifier collects the findings of Verify.
type verifier struct {
	Report
	r   *Repository
	err error // not of damage
}

// note records an error, and reports whether there was none.
func (v *verifier) note(err error) bool {
	if errors.Is(err, backup.ErrDamaged) {
		v.Damage = append(v.Damage, err)
	} else if v.err == nil {
		v.err = err
	}
	return err == nil
}

func (v *verifier) continues() bool { return v.err == nil && len(v.Damage) < maxDamage }

func (v *verifier) span(ctx context.Context, span *Span) {
	// A cutter that emits nothing finds gaps. After damage, the next snapshot starts another.
	var cut *cutter
	for i, s := range span.Snapshots {
		index, err := v.r.readIndex(ctx, s)
		if v.note(err) && cut == nil {
			cut = newCutter(index, math.MaxInt64, func(space.PartitionID, *space.Change, int64) {})
		}
		v.note(v.r.readSnapshot(ctx, s, backup.Check))
		number, end := s.Log, span.Last+1
		if i+1 < len(span.Snapshots) {
			end = span.Snapshots[i+1].Log
		}
		v.Objects += 1 + s.Parts + end - s.Log
		for content, err := range v.r.getAll(ctx, end-s.Log, func(i uint64) string { return logName(s.Log + i) }) {
			if err == nil {
				err = v.log(cut, number, content)
			}
			if number++; !v.note(err) {
				cut = nil
			}
			if !v.continues() {
				return
			}
		}
	}
}

func (v *verifier) log(cut *cutter, number uint64, content []byte) error {
	h, sections, err := v.r.decodeLog(number, content)
	if err != nil || cut == nil {
		return err
	}
	if err := cut.object(&h, sections); err != nil {
		return v.r.damaged(logName(number), err.Error())
	}
	return nil
}
