package datapump

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/structchange"
)

// ElementSink is a Sink that may take structures: lists, sets, sorted sets, maps and streams.
//
// It gets a structure as changes of elements (see space.ChangeOp.OfElements), followed in the same command by the
// change of the structure's entry, which has the same Kind, Key and Order. The removal of that entry removes all
// elements. In a folded section, a change of elements is missing if a later one overrides it, even if they are of
// commands with several changes.
//
// Other sinks get nothing of structures, except that an entry is removed when a structure takes its place. The pump
// logs a warning then, and counts what it leaves out in Stats.Omitted.
type ElementSink interface {
	Sink
	// TakesElements reports whether the sink takes structures. The pump calls it after the sink's first Fence. It must
	// not block. A sink that starts to say yes needs a resync, to get the structures that exist by then.
	TakesElements() bool
}

// ElementResync is the Resync of a sink that takes elements.
type ElementResync interface {
	Resync
	// WriteElements adds elements of structures whose entries have been passed to Write. Each change is a
	// space.ElementPut whose Seq is the version of its entry. A large structure takes several calls. After any error
	// the resync starts again. The changes may be used during the call only.
	WriteElements(ctx context.Context, def *space.Definition, changes []space.Change) error
}

// TakesElements reports whether a sink is an ElementSink that takes structures. Wrappers of sinks forward with it.
func TakesElements(s Sink) bool {
	e, ok := s.(ElementSink)
	return ok && e.TakesElements()
}

// WriteElements calls the method of an ElementResync, and fails for another Resync. Wrappers of sinks forward with it.
func WriteElements(ctx context.Context, r Resync, def *space.Definition, changes []space.Change) error {
	if e, ok := r.(ElementResync); ok {
		return e.WriteElements(ctx, def, changes)
	}
	return errors.New("datapump: the sink takes elements, but its Resync has no method WriteElements (add that, or take none)")
}

// omitStructures leaves out the changes of structures, if the sink takes none.
func (p *Pump) omitStructures(changes []space.Change) []space.Change {
	if !structchange.Any(changes) || TakesElements(p.cfg.Sink) {
		return changes
	}
	kept := structchange.Omit(changes)
	p.countOmitted(len(changes) - len(kept))
	return kept
}

func (p *Pump) countOmitted(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.stats.Omitted == 0 && n > 0 {
		p.cfg.Logger.Warn("datapump: the sink takes no lists, sets, sorted sets, maps or streams, so they are left out "+
			"(implement datapump.ElementSink and resync it, or keep them in spaces that it does not get)", "sink", p.cfg.Name)
	}
	p.mu.stats.Omitted += uint64(n)
}

// foldElements drops the changes of elements that later ones override. A command that keeps only the change of its
// entry is then folded like any other.
func foldElements(changes []space.Change) []space.Change {
	if !structchange.Any(changes) {
		return changes
	}
	superseded := structchange.Superseded(changes)
	return structchange.Compact(changes, func(i int) bool { return superseded[i] })
}

// withElements returns a yield function for resyncSteps that follows each step with the elements of its structures.
// For a sink that takes none, it leaves the structures out instead.
func (p *Pump) withElements(img *space.Image, yield func(resyncStep) bool) func(resyncStep) bool {
	return func(step resyncStep) bool {
		if !TakesElements(p.cfg.Sink) {
			all := len(step.entries)
			step.entries = slices.DeleteFunc(step.entries, func(e space.Entry) bool { return e.Kind.IsStructure() })
			p.countOmitted(all - len(step.entries))
		}
		if more := yield(step); !more || step.err != nil {
			return more
		}
		for page := range structchange.Puts(img, step.def.ID, step.entries, p.cfg.BatchChanges, p.cfg.BatchBytes) {
			if !yield(resyncStep{def: step.def, elements: page}) {
				return false
			}
		}
		return true
	}
}
