package cluster

// spaceView is a space as Inspect("spaces") shows it.
type spaceView struct {
	Name    string `json:"name"`
	Entries int    `json:"entries"` // on this member, all replicas, claimed and delayed ones included
	// Archived counts the entries that exist only in the stores. The entries in memory take
	// MemoryBytes. MemoryLimit is the limit that applies if this member hosts every partition.
	Archived    int   `json:"archived,omitempty"`
	MemoryBytes int64 `json:"memory_bytes"`
	MemoryLimit int64 `json:"memory_limit,omitempty"`
	// For a space with an eviction policy, CountedBytes is what counts against the limit, in all spaces that share it.
	// Evicted counts the entries that this member's replicas have deleted for it since the start.
	CountedBytes int64  `json:"counted_bytes,omitempty"`
	Evicted      uint64 `json:"evicted,omitempty"`
	// For a space with a memory limit, Hits counts the reads by key since the start that found the
	// entry in memory, and Misses those that went to the archive.
	Hits   uint64 `json:"hits,omitempty"`
	Misses uint64 `json:"misses,omitempty"`
}

// spaceViews counts the entries of every space on this member. The partitions are not counted at
// the same instant.
func (in inspector) spaceViews() []spaceView {
	views := []spaceView{}
	s := in.n.Cluster.State()
	for i := range s.Spaces {
		id := s.Spaces[i].ID
		v := spaceView{Name: s.Spaces[i].Name, MemoryLimit: s.Spaces[i].MemoryLimit}
		v.CountedBytes = memberKeyspace(in).Counted(id)
		v.Evicted, _ = in.n.capacity.Evictor.EvictedCounts(id)
		for j := range in.n.groups {
			h := in.n.groups[j].Load()
			if h == nil {
				continue
			}
			for _, p := range h.FSM.All() {
				v.Entries += p.Count(id) + p.CountHidden(id)
				v.Archived += p.ArchivedCount(id)
				v.MemoryBytes += p.Resident(id)
			}
			hits, misses := h.archiver.Reads(id)
			v.Hits, v.Misses = v.Hits+hits, v.Misses+misses
		}
		views = append(views, v)
	}
	return views
}
