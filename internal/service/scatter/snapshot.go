package scatter

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Catalog is the member's knowledge of the grid.
type Catalog interface {
	Partitions() int
	// Definition and Dropped look up spaces. Definition returns nil if there is none of that name.
	Definition(name string) *space.Definition
	Dropped(id space.ID) bool
}

// Snapshot is a partition at one moment, as one part of a scatter reads it. It hides entries that are
// claimed or have expired. It is not safe for concurrent use.
type Snapshot struct {
	Catalog

	// scan is the Scan of a space.Image. As a field, that type would make the API's importers compile its generic code.
	scan   func(space.ID, func(space.Entry) bool)
	now    space.Time
	counts map[space.ID]int
	// incomplete has, for each space whose entries are not all in the image, the reason.
	incomplete map[space.ID]space.Code
	// byKey is built at the first read by key in a space, because an image has no index.
	byKey map[space.ID]map[string]space.Entry
}

// Take cuts a snapshot. Only the goroutine that applies commands may call it. spaces are the
// definitions in the control state, which may be ahead of those in the partition.
func Take(p *space.Partition, c Catalog, spaces []space.Definition) *Snapshot {
	s := &Snapshot{Catalog: c, scan: p.Image().Scan, now: p.Clock(), counts: map[space.ID]int{}, incomplete: map[space.ID]space.Code{}}
	for _, def := range slices.Concat(spaces, p.Definitions()) {
		s.counts[def.ID] = p.Count(def.ID)
		switch _, code := p.Get(def.ID, nil); {
		case code == space.CodeNoSpace && def.Source.Number != 0:
			s.incomplete[def.ID] = space.CodeLoading
		case code != space.CodeNoSpace && code != space.CodeNotFound:
			s.incomplete[def.ID] = code
		}
	}
	return s
}

// Now returns the time of the snapshot on the partition's clock.
func (s *Snapshot) Now() space.Time { return s.now }

// Count returns about how many entries Scan yields.
func (s *Snapshot) Count(id space.ID) int {
	if _, refused := s.incomplete[id]; refused {
		return 0
	}
	return s.counts[id]
}

// Scan calls fn for the entries of a space, oldest first, until it returns false. It refuses a space
// that is still loading or has entries outside memory.
func (s *Snapshot) Scan(id space.ID, fn func(space.Entry) bool) space.Code {
	if s.Dropped(id) {
		return space.CodeNoSpace
	}
	if code, refused := s.incomplete[id]; refused {
		return code
	}
	s.scan(id, func(e space.Entry) bool { return s.hides(&e) || fn(e) })
	return space.OK
}

// Get returns an entry. In a space that Scan refuses, it finds those that are in memory, and refuses
// other keys.
func (s *Snapshot) Get(id space.ID, key []byte) (space.Entry, space.Code) {
	entries, built := s.byKey[id]
	if !built {
		entries = map[string]space.Entry{}
		s.scan(id, func(e space.Entry) bool {
			entries[string(e.Key)] = e
			return true
		})
		if s.byKey == nil {
			s.byKey = map[space.ID]map[string]space.Entry{}
		}
		s.byKey[id] = entries
	}
	e, found := entries[string(key)]
	if code, refused := s.incomplete[id]; refused && !found {
		return space.Entry{}, code
	}
	if !found || s.hides(&e) {
		return space.Entry{}, space.CodeNotFound
	}
	return e, space.OK
}

func (s *Snapshot) hides(e *space.Entry) bool {
	return e.Claimed || e.Deadline != space.Never && e.Deadline <= s.now
}
