package space

import "github.com/spacegrid/spacegrid/internal/encoding/msgp"

// loading reports whether a reader has yet to complete a space in this partition. Any goroutine may call it.
//
// Every operation on a reader's space asks, so the usual answer is cached until the state of readers changes. That
// state has a version as in a sequence lock, which is odd during a change.
func (p *Partition) loading(sp *entries) bool {
	if sp.def.Source.Number == 0 {
		return false
	}
	version := p.readerState.Load()
	if sp.loadedAt.Load() == version+1 {
		return false
	}
	var room [32]byte
	state, key := p.positionKey(room[:0], sp)
	if state == nil {
		return true
	}
	if r, ok := state.table.Get(key); !ok || !listsLoaded(r.Value(), sp.def.ID) {
		return true
	}
	if version%2 == 0 {
		sp.loadedAt.Store(version + 1)
	}
	return false
}

// changeReaderState is called before and after each change that loading may depend on.
func (p *Partition) changeReaderState() {
	p.readerState.Add(1)
	p.unsettle()
}

// holdsReaderState reports whether the space is that of the readers' state, in a partition.
func (sp *entries) holdsReaderState() bool {
	return sp.def.Source.ReadOnly && sp.def.Source.Number == 0 && sp.partition != nil
}

// listsLoaded reports whether the value of a position has a space in its field "loaded".
func listsLoaded(position []byte, id ID) bool {
	list, _ := msgp.Field(position, "loaded")
	n, rest, err := msgp.ReadArrayHeader(list)
	for ; n > 0 && err == nil; n-- {
		var loaded uint64
		if loaded, rest, err = msgp.ReadUint(rest); err == nil && loaded == uint64(id) {
			return true
		}
	}
	return false
}
