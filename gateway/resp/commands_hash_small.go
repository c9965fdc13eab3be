package resp

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// Most hashes are small, and a plain read of their entry is cheaper than a request for a map. So outside transactions,
// HGET and HGETALL speculate. If the entry turns out to be a map, they read again while the replies are written. That
// keeps the order of the pipeline, because a write to a key that the batch reads is staged only after its replies. From
// then on the connection sends requests at once.

// readOfSmallHash returns the unbatched form of such a command.
func readOfSmallHash(answer func(*connState, *pendingReply)) func(*connState, Command) bool {
	return func(cs *connState, c Command) bool {
		if cs.metMap {
			return false
		}
		if cs.batchFull() {
			cs.flush()
		}
		cs.addReply(c, cs.get(c.Args[1]), 1, answer)
		return true
	}
}

func answerHGet(cs *connState, p *pendingReply) {
	if fields, ok := cs.hashFields(p, p.c.Args[2:]); ok {
		value, _ := msgp.Field(fields, string(p.c.Args[2]))
		cs.field(value)
	}
}

func answerHGetAll(cs *connState, p *pendingReply) {
	if fields, ok := cs.hashFields(p, nil); ok {
		cs.allFields(fields)
	}
}

// hashFields returns the canonical map of the hash that a plain read has found: at least the named fields, or all if
// names is nil. If ok is false, it has written an error.
func (cs *connState) hashFields(p *pendingReply, names [][]byte) (fields []byte, ok bool) {
	e, found, err := cs.entry(p.at)
	switch {
	case err != nil || !found || e.Kind == space.KindFields:
	case e.Kind == space.KindMap:
		cs.metMap = true
		e.Value, err = cs.readMap(p.c.Args[1], names)
	default:
		err = space.ErrWrongKind
	}
	if err != nil {
		cs.failRequest(err, nil)
	}
	return e.Value, err == nil
}

func (cs *connState) readMap(key []byte, names [][]byte) (fields []byte, err error) {
	get := &structure.Get{Kind: structure.Map, IDs: names}
	req := structure.Request(get)
	if names == nil {
		req = readAll(structure.Map)
	}
	op := structop.Op(key, req)
	if op.Space, err = cs.spaceOf(cs.session.DB()); err != nil {
		return nil, err
	}
	b := cs.auxBatch()
	at := b.Do(op)
	cs.run(b)
	found, err := b.Result(at)
	if err != nil {
		return nil, err
	}
	r, err := structop.Result(req, &found)
	if names == nil {
		return structure.AppendFields(nil, r.Elements), err
	}
	return structure.FieldsOf(get, &r), err
}
