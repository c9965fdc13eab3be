package resp

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// Multi-key commands outside MULTI: MSET, DEL, EXISTS and MGET.
//
// A command with up to bulkKeys keys is staged in the pipeline's batch, and its writes are joined,
// which makes it atomic within each partition. A larger command runs standalone, in chunks of
// pipelineMaxOps keys. That bounds its memory: an operation takes about fifty times the memory of a
// short key, and one command may have a million keys. The chunks of a read
// share one snapshot.

const (
	// bulkKeys is the maximum number of keys for a command in the pipeline's batch.
	bulkKeys = space.MaxOps
	// joinedBytes is the maximum size of a command whose writes are joined. It leaves room to
	// encode bulkKeys operations within space.MaxCommandBytes.
	joinedBytes = space.MaxCommandBytes - 32*bulkKeys
	// bulkReplyBytes is how many bytes of values MGET buffers before it starts its reply.
	bulkReplyBytes = 64 << 20
)

// join makes the writes of c, which start at index at, atomic within each partition.
func (cs *connState) join(c Command, at int) {
	if b, ok := cs.batch.(*grid.Batch); ok && b.Len() > at+1 && c.Size() <= joinedBytes {
		b.Join(at)
	}
}

// inBatches runs a command in chunks and stops at the first error. args holds stride arguments for
// each key. add stages one chunk, and count reads its results. inBatches returns the sum of the
// counts.
func (cs *connState) inBatches(args [][]byte, stride int, add func([][]byte) int, count func(*pendingReply) (int64, error)) (sum int64, err error) {
	cs.flush()
	for part := range slices.Chunk(args, stride*pipelineMaxOps) {
		p := pendingReply{at: add(part), n: len(part) / stride}
		ctx := cs.setContext(cs.databaseContext())
		cs.run(cs.batch)
		cs.setContext(ctx)
		n, err := count(&p)
		cs.batch.Reset()
		cs.buf.endBatch()
		if sum += n; err != nil {
			return sum, err
		}
	}
	return sum, nil
}

// readInBatches is inBatches for reads, which all see one moment.
func (cs *connState) readInBatches(keys [][]byte, count func(*pendingReply) (int64, error)) (int64, error) {
	cs.flush()
	scope := &snapshot.Scope{Several: true}
	defer scope.Close()
	defer cs.setContext(cs.setContext(snapshot.WithScope(cs.ctx, scope)))
	return cs.inBatches(keys, 1, cs.getJoined, count)
}

func bulkDel(cs *connState, c Command) bool {
	keys := c.Args[1:]
	if len(keys) <= bulkKeys || checkKeys(keys) != nil {
		return false
	}
	removed, err := cs.inBatches(keys, 1, cs.takeAll, cs.tally)
	cs.answerCounted(removed, partialError(removed > 0, err))
	return true
}

func bulkExists(cs *connState, c Command) bool {
	if cs.readAroundImpossible(c) {
		return true
	}
	if len(c.Args)-1 <= bulkKeys {
		return false
	}
	cs.answerCounted(cs.readInBatches(c.Args[1:], cs.countFound))
	return true
}

// unbatchedMSet handles an MSET that must run as a transaction or has more than bulkKeys keys.
func unbatchedMSet(cs *connState, c Command) bool {
	keys := len(c.Args) / 2
	atomic := cs.commands.config.AtomicMSET && keys > 1
	if !atomic && keys <= bulkKeys || cs.checkPairs("mset", c) != "" {
		return false
	}
	if atomic {
		if err := cs.checkMode(aTransaction); err != nil {
			cs.refuse(errorText(err))
			return true
		}
		level := engine.Router(cs.commands.grid).State().Level
		if level >= space.LevelAtomic && c.Size() <= joinedBytes && cs.isOneCommand([]Command{c}, nil) {
			return false
		}
		cs.flush()
		cs.execOneOnOverlay(c)
		return true
	}
	set, err := cs.inBatches(c.Args[1:], 2, cs.setAll, cs.tally)
	if err != nil {
		cs.fail(partialError(set > 0, err))
	} else {
		cs.out.OK()
	}
	return true
}

// bulkMGet buffers the values, so that a failed read can fail the whole command. Beyond
// bulkReplyBytes it streams them instead, and an error then replaces each remaining value.
func bulkMGet(cs *connState, c Command) bool {
	if cs.readAroundImpossible(c) {
		return true
	}
	keys := c.Args[1:]
	if len(keys) <= bulkKeys {
		return false
	}
	var held [][]byte // nil: no string
	size, written := 0, 0
	write := func() {
		if written == 0 {
			cs.out.Array(len(keys))
		}
		for _, value := range held {
			if value == nil {
				cs.out.Null()
			} else {
				cs.out.Bulk(value)
			}
		}
		written, held = written+len(held), nil
	}
	_, err := cs.readInBatches(keys, func(p *pendingReply) (int64, error) {
		for i := range p.n {
			e, ok, err := cs.entry(p.at + i)
			switch {
			case err != nil:
				return 0, err
			case !ok || e.Kind != space.KindBytes:
				e.Value = nil
			case e.Value == nil:
				e.Value = []byte{}
			}
			held, size = append(held, e.Value), size+len(e.Value)
		}
		if size > bulkReplyBytes {
			write()
		}
		return 0, nil
	})
	if err != nil && written == 0 {
		cs.fail(err)
		return true
	}
	write()
	for range len(keys) - written {
		cs.fail(err)
	}
	return true
}
