package space

import (
	"encoding/binary"
	"slices"
)

// Each record of sectionBacklogs begins with its kind.
const (
	backlogHeader = 0 // sink, from, through and clock
	backlogChange = 1 // a change of the last header's backlog
)

// freezeBacklogs returns the backlogs as they are now. Later trims do not change the result.
func (p *Partition) freezeBacklogs() []sinkBacklog {
	frozen := slices.Clone(p.sinkBacklogs())
	for i, b := range frozen {
		frozen[i].log = newChangelog(b.log.Last())
		frozen[i].log.chunks.Store(b.log.chunks.Load())
	}
	return frozen
}

// eachBacklogRecord calls fn with the encoder of each record of frozen backlogs.
func eachBacklogRecord(backlogs []sinkBacklog, fn func(appendTo func([]byte) []byte)) error {
	var changes []Change
	for _, b := range backlogs {
		fn(func(dst []byte) []byte {
			dst = append(dst, backlogHeader)
			for _, v := range []uint64{uint64(b.sink), uint64(b.from), uint64(b.through), uint64(b.clock)} {
				dst = binary.AppendUvarint(dst, v)
			}
			return dst
		})
		for at := b.from; at < b.log.Last(); at = changes[len(changes)-1].Seq {
			var err error
			if changes, err = b.log.readSparse(changes[:0], at, b.through, sectionBytes); err != nil {
				return err
			}
			for i := range changes {
				fn(func(dst []byte) []byte { return changes[i].Append(append(dst, backlogChange)) })
			}
		}
	}
	return nil
}

// readBacklogs reads one section of backlogs.
func (b *restorer) readBacklogs(d *decoder) error {
	backlogs := b.p.sinkBacklogs()
	for len(d.b) > 0 {
		switch kind := d.u8(); {
		case kind == backlogHeader && len(backlogs) < MaxSinks:
			x := sinkBacklog{sink: readSinkID(d), from: Seq(d.uvarint()), through: Seq(d.uvarint()), clock: Time(d.uvarint())}
			if x.log = newChangelog(x.from); x.from > x.through || x.through < b.p.floor || x.through > b.p.seq {
				d.fail()
			}
			backlogs = append(backlogs, x)
		case kind == backlogChange && len(backlogs) > 0:
			readBacklogChange(d, &backlogs[len(backlogs)-1])
		default:
			d.fail()
		}
	}
	if d.failed {
		return &CorruptError{What: "export: backlog of a sink"}
	}
	for _, x := range backlogs {
		x.log.publish()
		b.spill(x.log)
	}
	b.p.backlogs.Store(&backlogs)
	return nil
}

func readBacklogChange(d *decoder, to *sinkBacklog) {
	var c Change
	if d.change(&c); d.failed || c.Seq < to.log.next || c.Seq > to.through {
		d.fail()
		return
	}
	to.log.appendSparse(&c)
}
