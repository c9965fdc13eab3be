package resp

import (
	"cmp"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// What the generic commands do with structures.

// kindNames has the replies of TYPE and OBJECT ENCODING for each kind of entry.
var kindNames = [...]struct{ typeName, encoding string }{
	space.KindBytes:     {"string", "raw"},
	space.KindFields:    {"hash", "listpack"},
	space.KindList:      {"list", "quicklist"},
	space.KindSet:       {"set", "hashtable"},
	space.KindSortedSet: {"zset", "skiplist"},
	space.KindMap:       {"hash", "hashtable"},
	space.KindStream:    {"stream", "stream"},
}

const (
	// usageSamples is the number of elements by which MEMORY USAGE estimates a structure.
	usageSamples = 16
	// elementOverhead is the memory that an element needs in addition to its ID and value, in bytes.
	elementOverhead = 8
)

// elementsUsage estimates the memory of the elements of a structure from the first ones. It returns 0 for other
// entries. It reads outside the pipeline's batch, since that has run when the kind of the entry is known.
func (cs *connState) elementsUsage(key []byte, e *space.Entry) (int64, error) {
	root, ok := structop.Root(e.Kind, e.Value)
	if !ok {
		return 0, nil
	}
	dump := &structure.Dump{Kind: structure.Kind(e.Kind), Limit: usageSamples}
	op := structop.Op(key, dump)
	var err error
	if op.Space, err = cs.spaceOf(cs.session.DB()); err != nil {
		return 0, err
	}
	b := cs.auxBatch()
	at := b.Do(op)
	cs.run(b)
	var sample structure.Result
	found, err := b.Result(at)
	if err == nil {
		sample, err = structop.Result(dump, &found)
	}
	if found.Code == space.CodeWrongKind { // it has been replaced since
		err = nil
	}
	size := int64(0)
	for _, x := range sample.Elements {
		size += int64(elementBytes(x) + elementOverhead)
	}
	if e.Kind == space.KindSortedSet { // it is kept by member and by score
		size *= 2
	}
	return size * int64(root.Elements) / int64(max(len(sample.Elements), 1)), err
}

// writeCopy runs the operation that copyOp has returned for the entry under a key of database db, on an overlay. It
// copies the elements of a structure too.
func (cs *connState) writeCopy(db int, key []byte, write space.Op) error {
	if !write.Kind.IsStructure() {
		_, err := cs.runOne(write)
		return err
	}
	if _, err := cs.structureSpace(); err != nil {
		return err
	}
	kind, target := structure.Kind(write.Kind), cs.session.DB()
	root, _ := structop.Root(write.Kind, write.Value)
	if root.Elements > structure.MaxEditsTogether {
		return cs.allOrNothing(structop.ErrTooManyEdits)
	}
	err := cs.removeKey(write.Key)
	for copied, more := 0, true; more && err == nil; more = copied < root.Elements {
		var r structure.Result
		cs.session.Select(db)
		r, err = cs.request(key, &structure.Dump{Kind: kind, Offset: copied, Limit: copyElements})
		cs.session.Select(target)
		load := &structure.Load{Kind: kind, Root: write.Value}
		for load.Elements = range chunksOf(r.Elements, elementBytes) {
			_, failed := cs.request(write.Key, load)
			err = cmp.Or(err, failed)
		}
		if root.Elements == 0 && err == nil { // an empty stream
			_, err = cs.request(write.Key, load)
		}
		copied += copyElements
	}
	if err == nil {
		_, err = cs.runOne(space.Op{Code: space.OpRenew, Key: write.Key, Lease: write.Lease})
	}
	return cs.allOrNothing(err)
}

// copyElements is the number of elements that a copy reads at once. A structure that is too large for a transaction
// is refused before the rest of it is read.
const copyElements = 4096

// moveKey serves MOVE.
func moveKey(cs *connState, c Command) {
	key, home := c.Args[1], cs.session.DB()
	a := &argReader{rest: c.Args[2:]}
	db := a.int()
	a.failIf(db < 0 || db >= Databases, "ERR DB index is out of range")
	if a.failIf(db == int64(home), "ERR source and destination objects are the same"); a.refusal != "" {
		cs.error(a.refusal)
		return
	}
	copied, err := cs.copyKey(key, int(db), key, false)
	if copied {
		err = cs.allOrNothing(cs.removeKey(key))
	}
	cs.replyBool(copied, err)
}
