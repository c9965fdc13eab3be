package cluster

import (
	"errors"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
)

// This file keeps a required sink that takes only some spaces from affecting the others. From
// space.LevelOrdered on, a partition moves the changes that such a sink lacks to a backlog of their own, so the
// changelog is trimmed as if the sink were up. Below that level the sink keeps the changes of all spaces, and so
// it has to hold back the writes to all of them.

// scopesOf returns the scopes for a trim: those of the required sinks that its floor would pass.
func scopesOf(s *State, p *group.Hosted, trim *space.Trim) (scopes []space.SinkScope) {
	for i := range s.Sinks {
		k := &s.Sinks[i]
		has := func(w space.Watermark) bool { return w.Sink == k.ID && w.Seq >= trim.Floor }
		if k.Required && isScoped(k, p) && !slices.ContainsFunc(trim.Watermarks, has) {
			scopes = append(scopes, space.SinkScope{Sink: k.ID, Spaces: k.Spaces})
		}
	}
	return scopes
}

func isScoped(k *Sink, p *group.Hosted) bool {
	return k.Spaces != "" && p.Level() >= space.LevelOrdered
}

// scopedSink returns the named sink if it has a backlog of its own in a partition, and otherwise nil.
func scopedSink(s *State, p *group.Hosted, name string) *Sink {
	at := slices.IndexFunc(s.Sinks, func(k Sink) bool { return k.Name == name })
	if at < 0 || !isScoped(&s.Sinks[at], p) {
		return nil
	}
	return &s.Sinks[at]
}

// keepsShare reports whether a lagging sink keeps at least a share of bytes in a partition.
func keepsShare(s *State, p *group.Hosted, name string, share int64) bool {
	k := scopedSink(s, p, name)
	if k == nil {
		return p.Changelog().Bytes() >= share
	}
	backlog := p.Backlogs()[k.ID]
	return backlog != nil && backlog.Bytes() >= share
}

// noteScope notes the spaces of a sink that holds back a partition, if it takes only some.
func (b *backpressureState) noteScope(s *State, p *group.Hosted, name string) {
	k := scopedSink(s, p, name)
	if k == nil || b.scopes[name] != nil {
		return
	}
	b.scopes[name] = map[space.ID]bool{}
	for spaceName := range strings.SplitSeq(k.Spaces, ",") {
		if def, ok := s.Space(spaceName); ok {
			b.scopes[name][def.ID] = true
		}
	}
}

// opsFor returns the operations that concern a sink.
func (b *backpressureState) opsFor(sink string, ops []space.Op) []space.Op {
	spaces, scoped := b.scopes[sink]
	if !scoped {
		return ops
	}
	return slices.DeleteFunc(slices.Clone(ops), func(o space.Op) bool { return !spaces[o.Space] })
}

// concerns reports whether a sink may need the change seq of a partition. If that is trimmed, it may.
func concerns(s *State, k *Sink, p *group.Hosted, seq space.Seq) bool {
	if k.Spaces == "" || seq == 0 {
		return true
	}
	changes, err := p.Changelog().Read(nil, seq-1, 1)
	if err != nil || len(changes) == 0 {
		return true
	}
	def, ok := s.SpaceByID(changes[0].Space)
	return !ok || k.Takes(def.Name)
}

// sinkSource is a storeSource that also reads the backlog of one sink.
type sinkSource struct {
	*storeSource
	sink space.SinkID
}

// ForSink returns the source from which a sink is fed.
func (s *storeSource) ForSink(sink space.SinkID) StoreSource { return &sinkSource{s, sink} }

// Describe implements StoreSource.
func (s *sinkSource) Describe() StoreDescription {
	d := s.storeSource.Describe()
	if p := s.h.FSM.PartitionOrFrozen(s.id); p != nil {
		if start, ok := p.BacklogStart(s.sink); ok && start < d.Last {
			d.Kept = max(d.Kept, uint64(d.Last-start))
		}
	}
	return d
}

// Read implements StoreSource. The seqs of the changes may have gaps.
func (s *sinkSource) Read(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error) {
	read, err := s.storeSource.Read(dst, after, maxBytes)
	if p := s.h.FSM.PartitionOrFrozen(s.id); p != nil && errors.Is(err, space.ErrTrimmed) {
		return p.ReadBacklog(s.sink, dst, after, maxBytes)
	}
	return read, err
}

// sinkBacklogs returns the backlogs of sinks in all partitions on this member, and their memory use in bytes.
func (n *localNode) sinkBacklogs() (logs []*space.Changelog, memory int64) {
	for i := range n.groups {
		h := n.groups[i].Load()
		if h == nil {
			continue
		}
		for _, p := range h.FSM.All() {
			for _, log := range p.Backlogs() {
				logs, memory = append(logs, log), memory+log.Memory()
			}
		}
	}
	return logs, memory
}
