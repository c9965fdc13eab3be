package view

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Admit checks a client's command on the leader, before it is proposed. It refuses operations that
// an eventual space does not support, and writes that would grow a space beyond its maximum size.
//
// A partition cannot know the size of a whole space, but the member's view does. The view lags a
// little, so the writes in flight may exceed the size.
func (t *Table) Admit(ops []space.Op) error {
	for i := range ops {
		o := &ops[i]
		v := t.Shared(o.Space)
		if v == nil {
			continue
		}
		if err := v.def.CheckMode(o); err != nil {
			return err
		}
		if v.full() && v.grows(o) {
			return v.errFull()
		}
	}
	return nil
}

func (v *View) full() bool { return v.bytes.Load() >= v.sizeLimit() }

// grows reports whether an operation would add an entry, or make one larger.
func (v *View) grows(o *space.Op) bool {
	if o.Code != space.OpWrite && o.Code != space.OpChange {
		return o.Code == space.OpChangeMatch
	}
	p := &v.parts[space.PartitionOf(o.Key, len(v.parts))]
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.mirror == nil {
		return false
	}
	e, ok := p.mirror.Get(o.Key)
	if o.Code == space.OpWrite || !ok {
		return !ok || len(o.Value) > len(e.Value)
	}
	changed, err := space.Mutate(e.Kind, e.Value, o.Mutations)
	return err == nil && len(changed) > len(e.Value)
}

func (v *View) errFull() error {
	return &space.Error{
		Code: space.CodeTooLarge, Detail: fmt.Sprintf("space %q has reached its maximum size of %d bytes, and this write would grow it", v.def.Name, v.sizeLimit()),
		Hint: "nothing was changed; delete entries, or raise the size with spacegrid space alter --max-size",
	}
}
