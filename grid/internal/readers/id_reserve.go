package readers

import (
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

const (
	// reserveShare limits a reserve to one id for this many that its sequence has left.
	reserveShare = 100
	// maxIDRanges limits the size of a reserve's entry. Other users of the sequence split a draw into several ranges.
	maxIDRanges = 1024
)

// idReserve is the ids that the grid has drawn for a table, and not given to a member yet. It is pure. Ids leave it in
// ascending order and it takes none up to Given, so it gives none twice, even if the sequence is set back.
type idReserve struct {
	// History is that of the partition when the ranges were stored. In another one, as after a restore, the entry may be
	// an earlier state of a reserve whose ids have been used since.
	History  string           `json:"history"`
	Sequence string           `json:"sequence"`
	Step     int64            `json:"step"`
	Ranges   []source.IDRange `json:"ranges"`
	Given    int64            `json:"given"`
	// Target is how many ids it should have.
	Target int64 `json:"target"`
}

func newIDReserve() *idReserve { return &idReserve{Given: math.MinInt64} }

func (r *idReserve) count() (n int64) {
	for _, x := range r.Ranges {
		n += (x.Last-x.First)/r.Step + 1
	}
	return n
}

// highest returns the highest id that the reserve has, or has had.
func (r *idReserve) highest() int64 {
	if n := len(r.Ranges); n > 0 {
		return r.Ranges[n-1].Last
	}
	return r.Given
}

// enter discards the ids unless they were stored in the given history.
func (r *idReserve) enter(history string) {
	if r.History != history {
		r.History, r.Ranges = history, nil
	}
}

// follow discards the ids if the database may give them out again, or has a row with one. It reports whether it has.
func (r *idReserve) follow(s *source.Sequence) (discarded bool) {
	replaced := s.Name != r.Sequence || s.Step != r.Step
	if discarded = len(r.Ranges) > 0 && (replaced || s.Taken || !s.Started || s.Last < r.highest()); discarded {
		r.Ranges = nil
	}
	if s.Name != r.Sequence || s.Left == 0 && len(r.Ranges) == 0 { // the latter may cycle or count down
		r.Given = math.MinInt64
	}
	r.Sequence, r.Step = s.Name, s.Step
	return discarded
}

// aim sets the target to size, or to the share of a sequence that has too few values left for that.
func (r *idReserve) aim(size int, s *source.Sequence) {
	r.Target = min(int64(size), (min(s.Left, math.MaxInt64/2)+r.count())/(reserveShare+1))
}

// low reports whether a tenth of the reserve has been used, so that it is filled again.
func (r *idReserve) low() bool { return r.count() < r.Target-r.Target/10 }

// lacks returns how many ids the reserve can take.
func (r *idReserve) lacks() int64 {
	if len(r.Ranges) > maxIDRanges/2 { // most of a draw would be wasted
		return 0
	}
	return max(r.Target-r.count(), 0)
}

// add takes in drawn ids. Those that it cannot take become gaps.
func (r *idReserve) add(ids []int64) {
	for _, id := range slices.Sorted(slices.Values(ids)) {
		switch n := len(r.Ranges); {
		case id <= r.highest():
		case n > 0 && id-r.Ranges[n-1].Last == r.Step:
			r.Ranges[n-1].Last = id
		case n < maxIDRanges:
			r.Ranges = append(r.Ranges, source.IDRange{First: id, Last: id})
		}
	}
}

// take removes and returns the lowest ids, up to n.
func (r *idReserve) take(n int) (ids []int64) {
	for len(ids) < n && len(r.Ranges) > 0 {
		x := &r.Ranges[0]
		if ids, r.Given = append(ids, x.First), x.First; x.First == x.Last {
			r.Ranges = r.Ranges[1:]
		} else {
			x.First += r.Step
		}
	}
	return ids
}
