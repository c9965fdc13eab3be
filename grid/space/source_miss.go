package space

import (
	"bytes"
	"time"
)

// A space with Source.OnMiss uses the protocol of the archive. A command that names a key of which
// nothing is known is refused whole with CodeArchived. The leader looks the key up, proposes OpLoadRow,
// and proposes the command again.
//
// A result without a row becomes a marker, whose value is the Code that operations on the key get.
// A result is void if the key has changed since the look-up began. The changelog tells that: when the
// reader follows a change of a row that is not in memory, it writes markerChanged.

// The values of markers that do not answer operations.
const (
	noMarker = OK
	// markerChanged records that the row has changed, which voids the look-ups under way.
	markerChanged = CodeTrimmed
	// markerWanted records that a look-up was void. The next change of the row then loads it, so that a
	// row that changes faster than it can be looked up still arrives.
	markerWanted = CodeConflict
)

// markerLease is how long "no such row" and a failed look-up are remembered.
const markerLease = time.Second

// levelNewRows lets a drawn key do without a look-up, and a reader load only a part of its table in other ways than on a miss.
const levelNewRows = LevelIndexChecks

// drawnKey is the Limit of an OpCheck or an OpWrite whose key has just been drawn, from levelNewRows on. Such a key needs no
// look-up. Its write is an insert-if-absent for the sink, in case a sequence repeats an id.
const drawnKey = 1

// skipsLookup reports whether an operation takes a key that is not in memory as one without a row.
func (p *Partition) skipsLookup(o *Op) bool {
	return o.plain() || o.Limit == drawnKey && (o.Code == OpCheck || o.Code == OpWrite && o.Mode == ModeInsert) && p.Level() >= levelNewRows
}

// LoadsOnMiss reports whether any space of the partition has Source.OnMiss. Any goroutine may call it.
func (p *Partition) LoadsOnMiss() bool { return p.spaces.Load().onMiss > 0 }

// missesRows reports whether a command needs a row that has not been looked up.
func (p *Partition) missesRows(c *Command) bool {
	if !p.LoadsOnMiss() {
		return false
	}
	for i := range c.Ops {
		o := &c.Ops[i]
		sp := p.space(o.Space)
		if sp == nil || !sp.def.Source.OnMiss {
			continue
		}
		if r, ok := sp.table.Get(o.Key); ok && p.gone(sp, r) {
			p.expireEntry(sp, r)
		}
		if p.NeedsRow(o) && !p.txns.holds(o.Space, o.Key) {
			return true
		}
	}
	return false
}

// NeedsRow reports whether the database has to be asked before a client's operation can run. A plain
// write replaces the row whatever it is, and needs no look-up. Any goroutine may call it.
func (p *Partition) NeedsRow(o *Op) bool {
	source := p.Source(o.Space)
	if !source.OnMiss || o.Code >= OpPutRow || !o.addressesKey() || p.skipsLookup(o) || source.ReadOnly && !o.readOnly() {
		return false
	}
	_, code := p.Get(o.Space, o.Key)
	return code == CodeArchived
}

// prepareMiss returns why a client's operation cannot have its key, or OK.
func (p *Partition) prepareMiss(sp *entries, o *Op) Code {
	if _, here := sp.table.Get(o.Key); here || p.prep.find(sp, o.Key) != nil {
		return OK
	}
	switch code := p.absence(sp, o.Key); {
	case code == CodeNotFound, p.skipsLookup(o):
	case code == CodeArchived:
		return CodeLocked // missesRows lets only a locked key pass
	default:
		return code
	}
	if o.Code == OpWrite || o.Code == OpChange {
		p.endMarker(sp, o.Key)
	}
	return OK
}

// prepareLoadRow installs the result of a look-up, unless the partition knows better.
func (p *Partition) prepareLoadRow(sp *entries, o *Op, e *effect) Code {
	result := Code(o.Limit)
	switch {
	case e.exists || !sp.def.Source.OnMiss || p.loading(sp):
		return OK
	case result == CodeUnreachable && p.absence(sp, o.Key) != CodeArchived:
		return OK
	case result != CodeUnreachable && p.overtaken(sp, o):
		return p.setMarker(sp, o.Key, markerWanted)
	case result != OK:
		return p.setMarker(sp, o.Key, result)
	}
	p.endMarker(sp, o.Key)
	return p.writeRow(sp, o, e)
}

// overtaken reports whether the key of a look-up may have changed since the look-up began: its entry
// has, the reader has followed a change of its row, or the space has been emptied.
func (p *Partition) overtaken(sp *entries, o *Op) bool {
	if o.Match < p.floor || o.Match > p.seq || p.seq-o.Match > maxChangesChecked {
		return true
	}
	state, marker := p.markerKey(sp, o.Key)
	_, position := p.positionKey(nil, sp)
	written := p.log.any(o.Match, sp.def.ID, func(c *Change) bool { return bytes.Equal(c.Key, o.Key) })
	return written || p.log.any(o.Match, state.def.ID, func(c *Change) bool {
		switch {
		case bytes.Equal(c.Key, marker):
			return bytes.Equal(c.Value, []byte{byte(markerChanged)})
		}
		return bytes.Equal(c.Key, position) && !listsLoaded(c.Value, sp.def.ID)
	})
}

// marker returns the value of a key's marker. Any goroutine may call it.
func (p *Partition) marker(sp *entries, key []byte) Code {
	if state, key := p.markerKey(sp, key); state != nil {
		if r, ok := state.table.Get(key); ok && len(r.Value()) == 1 {
			return Code(r.Value()[0])
		}
	}
	return noMarker
}

// wanted reports whether a client has recently asked for a key that is not in memory.
func (p *Partition) wanted(sp *entries, key []byte) bool {
	m := p.marker(sp, key)
	return m != noMarker && m != markerChanged
}

// endMarker removes the marker of a key that is about to get an entry. It would otherwise hide the
// row if the entry left memory again soon. The removal stands whatever becomes of the command.
func (p *Partition) endMarker(sp *entries, key []byte) {
	state, key := p.markerKey(sp, key)
	if state == nil || p.prep.find(state, key) != nil {
		return
	}
	if r, ok := state.table.Get(key); ok {
		p.expireEntry(state, r)
	}
}

// setMarker prepares the write of a key's marker. It invalidates pointers to effects.
func (p *Partition) setMarker(sp *entries, key []byte, value Code) Code {
	state, key := p.markerKey(sp, key)
	if state == nil {
		return CodeLoading
	}
	e, _, code := p.reach(state, key)
	if code == OK {
		e.entry.Deadline = p.clock.Add(markerLease)
		e.write(KindBytes, []byte{byte(value)})
	}
	return code
}
