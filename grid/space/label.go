package space

import "encoding/binary"

// fieldLabel is the numbered field of a change that holds its Label.
const fieldLabel = 33

// Label is a port's description of a write. Apply copies it from the operation into the change and decides
// nothing by it. The Redis port names keyspace events with it. Members accept it from LevelStructures on.
// Applications do not need it.
type Label struct {
	// Events is a set of bits. If several operations of a command write one entry, its change has their
	// union. Bit 0 is reserved, and stands for an operation without a label.
	Events uint64
	// Origin identifies the writer. It is 0 if that is unknown, or if the operations have different ones.
	Origin uint64
}

// Label returns the label of a change. If no operation has given it one, Events is 1.
func (c *Change) Label() Label {
	for fields := (decoder{b: c.Extra}); len(fields.b) > 0 && !fields.failed; {
		if number, value := fields.uvarint(), (decoder{b: fields.bytes()}); number == fieldLabel {
			return *value.label()
		}
	}
	return Label{Events: 1}
}

// join returns the label of a write that follows those of l, which is nil if there were none. Labels are
// shared, so it changes neither.
func (l *Label) join(next *Label) *Label {
	if l == nil {
		return next
	}
	both := &Label{Events: l.Events | next.Events}
	if l.Origin == next.Origin {
		both.Origin = l.Origin
	}
	return both
}

func (l *Label) append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, l.Events), l.Origin)
}

func (l *Label) appendField(dst []byte) []byte {
	var value [2 * binary.MaxVarintLen64]byte
	return appendBytes(binary.AppendUvarint(dst, fieldLabel), l.append(value[:0]))
}

func (d *decoder) label() *Label { return &Label{Events: d.uvarint(), Origin: d.uvarint()} }

// labelEffects passes the labels of a prepared command's successful writes to their entries.
func (p *Partition) labelEffects(c *Command) {
	for i := range c.Ops {
		o, r := &c.Ops[i], &p.prep.results[i]
		if r.Code != OK || !o.writesKey() {
			continue
		}
		label := o.Label
		switch {
		case label == nil:
			label = &Label{Events: 1}
		case o.Code == OpChange && r.Count == 0 && len(o.Mutations) > 0 && (o.Mutations[0].Code == MutUnset || o.Mutations[0].Code == MutHyperLogLog):
			label = &Label{Origin: label.Origin} // it has found nothing to change
		}
		if x := p.prep.find(p.space(o.Space), o.Key); x != nil {
			x.label = x.label.join(label)
		}
	}
}

// writesKey reports whether an operation writes the entry under its key, without waiting.
func (o *Op) writesKey() bool {
	switch o.Code {
	case OpWrite, OpTake, OpChange, OpRenew, OpStructure:
		return o.Wait == 0 && !o.readsStructure()
	default:
		return false
	}
}
