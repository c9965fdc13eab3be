package filter

import (
	"context"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// TakesElements implements datapump.ElementSink for the sink behind the pipe.
func (f *Filtered) TakesElements() bool { return datapump.TakesElements(f.FullSink) }

// WriteElements hands on the elements of the structures that pass.
func (r *filteredResync) WriteElements(ctx context.Context, def *space.Definition, changes []space.Change) error {
	passed := make([]space.Change, 0, len(changes))
	for i := range changes {
		if r.f.pipe.passStructure(def.Name, changes[i].Key, changes[i].Kind) {
			passed = append(passed, changes[i])
		}
	}
	if len(passed) == 0 || !r.f.pipe.PassSpace(def.Name) {
		return nil
	}
	return datapump.WriteElements(ctx, r.Resync, def, passed)
}

// passStructure reports whether a structure passes. Tests see no value, so all of its changes get the same answer. No
// transform can look into elements, so none lets them through.
func (p *Pipe) passStructure(name string, key []byte, kind space.Kind) bool {
	for _, s := range p.steps {
		if s.concerns(name) && (s.test == nil || !s.test.Pass(&Entry{Space: name, Key: key, Kind: kind})) {
			return false
		}
	}
	return true
}
