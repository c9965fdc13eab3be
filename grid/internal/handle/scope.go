package handle

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// watchScope is the set of spaces that a watch covers.
type watchScope struct {
	all   bool // every space, including future ones
	named bool // events carry the name of their space

	mu struct {
		sync.Mutex
		// spaces are the watched spaces. In a watch of all spaces, they are those that its cursors depend
		// on: if one of them is gone when the watch resumes, the consumer holds entries whose removal
		// would never be reported.
		spaces map[space.ID]watchedSpace
		// newest has the latest space under each watched name; empty in a watch of all.
		newest map[string]space.ID
	}
}

// watchedSpace is one space of a watch.
type watchedSpace struct {
	name  string // "" if events do not carry it
	shape space.Shape
	gone  map[space.PartitionID]bool // partitions that have dropped it, or will never have it
}

// WatchSpaces implements grid.Grid.WatchSpaces.
func (h *Handle) WatchSpaces(ctx context.Context, names []string, o WatchOptions) (*Watcher, error) {
	if p, err := typed.Predicate(o.Where, nil); o.Template != nil || p != nil || err != nil {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "a watch of several spaces has no filter", Hint: "watch them one by one"}
	}
	of := newScope()
	of.named, of.all = true, len(names) == 0
	for _, name := range names {
		def, err := h.Describe(ctx, name)
		if err != nil {
			return nil, err
		}
		of.add(&def)
	}
	everything, err := space.NewFilter(nil, nil)
	if err != nil {
		return nil, err
	}
	if !of.all {
		return h.newWatcher(of, everything, o)
	}
	if h.Partitions() == 0 {
		if err := h.Router.Agree(ctx); err != nil {
			return nil, err
		}
	}
	of.addAll(h.KnownSpaces(ctx))
	w, err := h.newWatcher(of, everything, o)
	if errors.Is(err, space.ErrInvalid) && h.Router.Agree(ctx) == nil {
		// The cursor may be of a space that was created elsewhere a moment ago.
		of.addAll(h.KnownSpaces(ctx))
		return h.newWatcher(of, everything, o)
	}
	return w, err
}

func newScope(defs ...space.Definition) *watchScope {
	s := &watchScope{}
	s.mu.spaces = map[space.ID]watchedSpace{}
	s.mu.newest = map[string]space.ID{}
	s.addAll(defs)
	return s
}

func (s *watchScope) addAll(defs []space.Definition) {
	for i := range defs {
		s.add(&defs[i])
	}
}

func (s *watchScope) add(def *space.Definition) watchedSpace {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.mu.spaces[def.ID]
	x.shape = def.Shape
	if s.named {
		x.name = def.Name
	}
	s.mu.spaces[def.ID] = x
	if !s.all {
		s.mu.newest[def.Name] = max(s.mu.newest[def.Name], def.ID)
	}
	return x
}

// recreated reports whether a space is a newer one with a watched name.
func (s *watchScope) recreated(def *space.Definition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, watched := s.mu.newest[def.Name]
	return watched && def.ID > id
}

// onlyName returns the name in a watch of one space.
func (s *watchScope) onlyName() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.mu.newest {
		return name
	}
	return ""
}

// unwatchedArchives returns the spaces with a memory limit that a watch of several leaves
// out. Members send such a watch all spaces, and need not read these from disk for it.
func (s *watchScope) unwatchedArchives(state *control.State) (ids []space.ID) {
	if s.all || s.single() != 0 || state.Level < space.LevelAtomic {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range state.Spaces {
		def := &state.Spaces[i]
		if _, watched := s.mu.newest[def.Name]; !watched && def.Archives() {
			ids = append(ids, def.ID)
		}
	}
	return ids
}

// ids returns the spaces, in order.
func (s *watchScope) ids() []space.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.mu.spaces))
}

// single returns the watch's only space, or 0 if there may be others.
func (s *watchScope) single() space.ID {
	if ids := s.ids(); !s.all && len(ids) == 1 {
		return ids[0]
	}
	return 0
}

// learn records a space that was created or altered.
func (s *watchScope) learn(c *space.Change) {
	if c.Op != space.Defined {
		return
	}
	if def, err := space.DecodeDefinition(c.Value); err == nil {
		if def.ID = c.Space; s.all || s.recreated(&def) {
			s.add(&def)
		}
	}
}

// dropped records that a partition has dropped a space. It reports whether that was the last one, in
// which case the space has left the scope.
func (s *watchScope) dropped(id space.ID, p space.PartitionID, partitions int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.droppedLocked(id, p, partitions)
}

func (s *watchScope) droppedLocked(id space.ID, p space.PartitionID, partitions int) bool {
	x, known := s.mu.spaces[id]
	if !known {
		return false
	}
	if x.gone == nil {
		x.gone = map[space.PartitionID]bool{}
	}
	if x.gone[p] = true; len(x.gone) == partitions {
		delete(s.mu.spaces, id)
		return true
	}
	s.mu.spaces[id] = x
	return false
}

// defined records that a partition has a space, and therefore no older space of the same name. A
// partition that never had the older one reports no drop, which would keep it in the scope, and in
// every cursor, forever.
func (s *watchScope) defined(id space.ID, p space.PartitionID, partitions int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := s.mu.spaces[id].name
	for older, x := range s.mu.spaces {
		if name != "" && x.name == name && older < id {
			s.droppedLocked(older, p, partitions)
		}
	}
}

// spaceInfo returns the name and shape of a space, or false if the watch does not cover it.
func (w *Watcher) spaceInfo(ctx context.Context, id space.ID) (watchedSpace, bool) {
	w.scope.mu.Lock()
	x, known := w.scope.mu.spaces[id]
	w.scope.mu.Unlock()
	if known || !w.scope.all {
		return x, known
	}
	def, there := w.h.Router.State().SpaceByID(id)
	if !there && w.h.Router.Agree(ctx) == nil {
		def, there = w.h.Router.State().SpaceByID(id)
	}
	if !there {
		// It is about to be dropped from the partition too.
		def = &space.Definition{ID: id, Name: "#" + strconv.FormatUint(uint64(id), 10)}
	}
	return w.scope.add(def), true
}

// recreatedSpaceInfo is spaceInfo for an unknown space in a snapshot. After a reset that may be a
// new space with a watched name, whose creation the watch has skipped. It blocks until the handle
// knows the space or ctx ends.
func (w *Watcher) recreatedSpaceInfo(ctx context.Context, id space.ID) (watchedSpace, bool) {
	for id > w.h.Router.State().LastSpace && w.h.Router.Agree(ctx) != nil {
		if w.h.Closed.Load() || !backoff.Pause(ctx, backoff.Min) {
			return watchedSpace{}, false
		}
	}
	if def, ok := w.h.Router.State().SpaceByID(id); ok && w.scope.recreated(def) {
		return w.scope.add(def), true
	}
	return watchedSpace{}, false
}
