package workbook

import "slices"

// mergedRange is a rectangle of cells, including its edges.
type mergedRange struct {
	left, top, right, bottom int

	first cell // before its conversion
}

// mergeSweep finds the merged range of a cell in constant time, with a sweep line that moves down the
// rows. Each range is visited once. One that overlaps an earlier one, which is invalid, ends before it.
type mergeSweep struct {
	row     int
	pending []*mergedRange // ordered by top
	latest  []*mergedRange // by column
}

func newMergeSweep(w *worksheet) *mergeSweep {
	s := &mergeSweep{latest: make([]*mergedRange, w.width+1)}
	for i := range w.merged {
		m := &w.merged[i]
		m.first, s.pending = w.at(m.left, m.top), append(s.pending, m)
	}
	slices.SortFunc(s.pending, func(a, b *mergedRange) int { return a.top - b.top })
	return s
}

// advance moves to a later row.
func (s *mergeSweep) advance(row int) {
	for s.row = row; len(s.pending) > 0 && s.pending[0].top <= row; s.pending = s.pending[1:] {
		m := s.pending[0]
		if m.bottom < row {
			continue
		}
		for x := m.left; x <= m.right && x < len(s.latest) && s.covering(x) == nil; x++ {
			s.latest[x] = m
		}
	}
}

// covering returns the range at a column of the current row, or nil.
func (s *mergeSweep) covering(column int) *mergedRange {
	if m := s.latest[column]; m != nil && m.bottom >= s.row {
		return m
	}
	return nil
}
