package space

import (
	"fmt"
	"slices"
)

// applySystem runs an operation of the grid itself.
func (p *Partition) applySystem(c *Command) Reply {
	o := &c.Ops[0]
	code := CodeInvalid
	if c.Session == 0 {
		switch o.Code {
		case OpEpoch:
			code = p.applyEpoch(o)
		case OpTick:
			p.sessions.expire(p.clock)
			p.build(tickSteps * buildStep)
			code = OK
		case OpTrim:
			code = p.applyTrim(o)
		case OpDefine:
			code = p.applyDefine(o)
		case OpDrop:
			code = p.applyDrop(o)
		case OpSink:
			code = p.applySink(o)
		case OpDigest:
			code = p.applyDigest(o)
		case OpArchive:
			code = p.applyArchive(o)
		case OpLoad:
			code = p.applyLoad(o)
		case OpEvict:
			code = p.applyEvict(o)
		case OpLevel:
			code = p.applyLevel(o)
		case OpClock:
			code = p.applyClock(o)
		case OpDismiss:
			code = p.applyDismiss(o)
		case OpMerge:
			if p.Level() >= LevelOrigins {
				return p.applyMerge(o)
			}
		}
	}
	return p.reply(code)
}

func (p *Partition) applyEpoch(o *Op) Code {
	d := decoder{b: o.Value}
	wall := d.varint()
	if !d.done() {
		return CodeInvalid
	}
	p.epoch++
	// Tokens compare by epoch first, so epochs skip ahead with the seqs.
	p.epoch = max(p.epoch, Epoch(p.base.Seq))
	if p.Level() < LevelExact || !p.Leased() { // otherwise an OpClock follows
		p.wall, p.wallAt = wall, p.clock
	}
	return OK
}

func (p *Partition) applyLevel(o *Op) Code {
	if o.Target > uint64(NewestLevel) {
		p.unread = fmt.Errorf("space: level %d is agreed on, and this program knows levels up to %d", o.Target, NewestLevel)
		return CodeInvalid
	}
	p.level.Store(max(p.level.Load(), uint32(o.Target)))
	return OK
}

// applyTrim raises watermarks and the floor. Neither ever goes back, and a
// required sink never loses a change, whatever the leader asked for.
func (p *Partition) applyTrim(o *Op) Code {
	d := decoder{b: o.Value}
	t := d.trim()
	if p.Level() >= LevelOrdered {
		t.Scopes = readScopes(&d)
	}
	if !d.done() {
		return CodeInvalid
	}
	for _, w := range t.Watermarks {
		if i, ok := p.sink(w.Sink); ok {
			p.sinks[i].watermark = max(p.sinks[i].watermark, min(w.Seq, p.seq))
		}
	}
	if i, ok := p.sink(StoreSink); ok {
		p.absent.trim(p.sinks[i].watermark)
	}
	if floor := p.floorForSinks(min(t.Floor, p.seq), t.Scopes); floor > p.floor {
		p.floor = floor
		p.log.trim(floor)
	}
	return OK
}

// applyDefine creates a space or puts a changed definition in force. Shape and
// name of an existing space stay. A definition that comes when a later space has the name
// is refused: the end of that space would come later still, and sinks that know spaces by
// name would remove what is in the one that is there.
func (p *Partition) applyDefine(o *Op) Code {
	d := decoder{b: o.Value}
	def := d.definition()
	if !d.done() || def.ID == 0 || def.ID != o.Space || def.Validate() != nil || def.Level() > p.Level() {
		return CodeInvalid
	}
	sp := p.space(def.ID)
	regrouped := sp != nil && sp.def.Group != def.Group
	switch {
	case p.replaced(&def):
		return CodeConflict
	case sp == nil && len(p.spaces.Load().all) >= MaxSpaces:
		return CodeTooLarge
	case sp == nil:
		p.setSpace(def.ID, newEntries(def, p.seed))
	case sp.def.Shape != def.Shape || sp.def.Name != def.Name:
		return CodeConflict
	case slices.Equal(appendDefinition(nil, &sp.def), o.Value):
		return OK
	default:
		if def.Archives() && !sp.archives() {
			sp.archived.since = p.seq
		}
		p.setSpace(def.ID, sp.redefine(def))
		p.build(buildStep) // a small space has its index at once
	}
	p.seq++
	p.log.append(&Change{Seq: p.seq, Op: Defined, Space: def.ID, Value: o.Value, At: p.clock})
	if regrouped {
		p.offerAll(p.space(def.ID))
	}
	return OK
}

// replaced reports whether there is a later space of the same name.
func (p *Partition) replaced(def *Definition) bool {
	s := p.spaces.Load()
	first, _ := slices.BinarySearch(s.ids, def.ID)
	return slices.ContainsFunc(s.all[first:], func(sp *entries) bool { return sp.def.ID > def.ID && sp.def.Name == def.Name })
}

func (p *Partition) applyDrop(o *Op) Code {
	sp := p.space(o.Space)
	if sp == nil {
		return CodeNoSpace
	}
	p.countArchived(sp, -sp.archived.count.Load())
	p.absent.forget(o.Space)
	p.setSpace(o.Space, nil)
	p.claims.drop(o.Space)
	p.endWaitsIn(o.Space)
	p.dropLocks(o.Space)
	p.seq++
	p.log.append(&Change{Seq: p.seq, Op: Dropped, Space: o.Space, At: p.clock})
	return OK
}

func (p *Partition) applySink(o *Op) Code {
	d := decoder{b: o.Value}
	s := d.sink()
	if !d.done() || s.ID == 0 || len(s.Name) > MaxNameBytes {
		return CodeInvalid
	}
	i, ok := p.sink(s.ID)
	switch {
	case s.Name == "" && ok:
		p.sinks = slices.Delete(p.sinks, i, i+1)
	case s.Name == "":
	case ok:
		p.sinks[i].Sink = s
	case len(p.sinks) >= MaxSinks:
		return CodeTooLarge
	default:
		// A new sink has nothing yet: what was trimmed before reaches it by resync.
		p.sinks = slices.Insert(p.sinks, i, sinkState{Sink: s})
	}
	p.floorForSinks(p.floor, nil) // a sink that is no longer required has no backlog
	return OK
}

// applyDigest marks this point of the log. The mark is no part of the state: who
// wants the digest cuts the image before the next command.
func (p *Partition) applyDigest(o *Op) Code {
	if o.Target == 0 {
		return CodeInvalid
	}
	p.mark = o.Target
	return OK
}

// Marked returns the mark of an [OpDigest] that the last Apply was, 0 if it was
// none. What [Partition.Image] cuts before the next Apply is equal on all replicas
// of the partition. Only the goroutine that applies may call it.
func (p *Partition) Marked() uint64 { return p.mark }
