package resp

import (
	"bytes"
	"errors"
	"math/rand/v2"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// Generic commands, which work on keys of any type.

func keyActions() map[string]commandAction {
	return map[string]commandAction{
		"copy":            {standalone: (*connState).execOneOnOverlay, onOverlay: copyWithin},
		"del":             {stage: stageDel, unbatched: bulkDel},
		"exists":          {stage: stageExists, unbatched: bulkExists},
		"flushall":        {standalone: flushAll},
		"flushdb":         {standalone: flushDB},
		"memory|usage":    {stage: stageMemoryUsage},
		"object|encoding": {stage: stageObject, unbatched: unbatchedObject},
		"object|freq":     {stage: stageObject, unbatched: unbatchedObject},
		"object|idletime": {stage: stageObject, unbatched: unbatchedObject},
		"object|refcount": {stage: stageObject, unbatched: unbatchedObject},
		"randomkey":       {standalone: randomKey, onOverlay: randomKey},
		"rename": {
			standalone: func(cs *connState, c Command) { cs.rename(c, false) },
			onOverlay:  func(cs *connState, c Command) { cs.renameWithin(c, false) },
		},
		"renamenx": {
			standalone: func(cs *connState, c Command) { cs.rename(c, true) },
			onOverlay:  func(cs *connState, c Command) { cs.renameWithin(c, true) },
		},
		"touch":  {stage: stageExists, unbatched: unbatchedTouch},
		"type":   {stage: stageType},
		"unlink": {stage: stageDel, unbatched: bulkDel},
	}
}

func stageDel(cs *connState, c Command) {
	if err := checkKeys(c.Args[1:]); err != nil {
		cs.refuse(errorText(err))
		return
	}
	at := cs.takeAll(c.Args[1:])
	cs.join(c, at)
	cs.addReply(c, at, len(c.Args)-1, func(cs *connState, p *pendingReply) { cs.answerCounted(cs.tally(p)) })
}

// checkKeys returns the error for the first invalid key, so that a command can be rejected before
// it touches any key.
func checkKeys(keys [][]byte) error {
	for _, key := range keys {
		if err := checkKey(key); err != nil {
			return err
		}
	}
	return nil
}

// takeAll stages the removal of each key, and returns the index of the first operation.
func (cs *connState) takeAll(keys [][]byte) int {
	at := cs.current().Len()
	for _, key := range keys {
		cs.do(space.Op{Code: space.OpTake, Key: key})
	}
	return at
}

// getAll stages a read of each key, and returns the index of the first operation. The reads see no
// transaction in part.
func (cs *connState) getAll(keys [][]byte) int {
	if len(keys) == 1 {
		return cs.get(keys[0])
	}
	return cs.getJoined(keys)
}

// getJoined is getAll with joined reads even for one key, which may be the last chunk of many.
func (cs *connState) getJoined(keys [][]byte) int {
	if b, ok := cs.current().(*grid.Batch); ok && checkKeys(keys) == nil {
		id, err := cs.spaceOf(cs.session.DB())
		if err != nil {
			at := b.Len()
			for range keys {
				cs.decline(err)
			}
			return at
		}
		for _, key := range keys {
			cs.buf.reads.add(key)
		}
		return b.GetMany(id, keys...)
	}
	at := cs.current().Len()
	for _, key := range keys {
		cs.get(key)
	}
	return at
}

// answerCounted replies with a count, or with the error if there is one.
func (cs *connState) answerCounted(count int64, err error) {
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Int(count)
}

func stageExists(cs *connState, c Command) {
	cs.addReply(c, cs.getAll(c.Args[1:]), len(c.Args)-1, func(cs *connState, p *pendingReply) { cs.answerCounted(cs.countFound(p)) })
}

// countFound returns how many reads of a command found an entry.
func (cs *connState) countFound(p *pendingReply) (count int64, err error) {
	for i := range p.n {
		_, ok, err := cs.entry(p.at + i)
		if err != nil {
			return 0, err
		}
		if ok {
			count++
		}
	}
	return count, nil
}

func stageType(cs *connState, c Command) {
	cs.addReply(c, cs.get(c.Args[1]), 1, func(cs *connState, p *pendingReply) {
		switch e, ok, err := cs.entry(p.at); {
		case err != nil:
			cs.fail(err)
		case ok:
			cs.out.Status(kindNames[e.Kind].typeName)
		default:
			cs.out.Status("none")
		}
	})
}

// stageObject answers OBJECT. Each kind of entry has one encoding. The use of a key is looked up before its read can change it.
func stageObject(cs *connState, c Command) {
	n, refusal := cs.objectNumber(c)
	if refusal != "" {
		cs.refuse(refusal)
		return
	}
	cs.addReply(c, cs.get(c.Args[2]), 1, func(cs *connState, p *pendingReply) {
		e, ok, err := cs.entry(p.at)
		switch {
		case err != nil:
			cs.fail(err)
		case !ok:
			cs.out.Null()
		case isWord(p.c.Args[1], "ENCODING"):
			cs.out.BulkString(kindNames[e.Kind].encoding)
		default:
			cs.out.Int(n)
		}
	})
}

// entryOverhead is the memory that an entry needs in addition to its key and value, in bytes: its
// record header, its index slot and its share of the table's free space.
const entryOverhead = 48

func stageMemoryUsage(cs *connState, c Command) {
	if n := len(c.Args); n != 3 && !(n == 5 && isWord(c.Args[3], "SAMPLES")) {
		cs.refuse(textSyntax)
		return
	}
	cs.addReply(c, cs.get(c.Args[2]), 1, func(cs *connState, p *pendingReply) {
		switch e, ok, err := cs.entry(p.at); {
		case err != nil:
			cs.fail(err)
		case ok:
			elements, err := cs.elementsUsage(p.c.Args[2], &e)
			cs.answerCounted(int64(len(e.Key)+len(e.Value)+entryOverhead)+elements, err)
		default:
			cs.out.Null()
		}
	})
}

// rename writes the value under the new key and removes the old key. If both are in one partition,
// it uses one atomic command and retries on conflict. Otherwise, or for a structure, it runs as an
// overlay transaction.
func (cs *connState) rename(c Command, onlyNew bool) {
	from, to := c.Args[1], c.Args[2]
	if !cs.samePartition(c.Args[1:]) {
		cs.execOneOnOverlay(c)
		return
	}
	for range optimisticTries {
		e, write, ok := cs.prepareRename(from, to, onlyNew)
		if !ok {
			return
		}
		if e.Kind.IsStructure() {
			cs.execOneOnOverlay(c)
			return
		}
		if onlyNew {
			write.Mode = space.ModeInsert
		}
		b := cs.commands.grid.NewAtomicBatch()
		remove := space.Op{Code: space.OpTake, Space: write.Space, Key: from, Match: e.Version}
		remove.Label, write.Label = cs.labelOf(&remove), cs.labelOf(&write)
		b.Do(remove)
		b.Do(write)
		_ = cs.commands.grid.Run(cs.ctx, b) // Outcome has its error too
		switch _, err := b.Outcome(); {
		case err == nil, errors.Is(err, space.ErrExists):
			cs.renamed(onlyNew, err == nil)
			return
		case !errors.Is(err, space.ErrConflict) && !isNotFound(err):
			cs.fail(err)
			return
		}
	}
	cs.queueContended(c)
}

func (cs *connState) renameWithin(c Command, onlyNew bool) {
	from, to := c.Args[1], c.Args[2]
	_, write, ok := cs.prepareRename(from, to, onlyNew)
	if !ok {
		return
	}
	if onlyNew {
		if _, taken, err := cs.lookup(to); taken || err != nil {
			cs.replyBool(false, err)
			return
		}
	}
	err := cs.writeCopy(cs.session.DB(), from, write)
	if err == nil {
		err = cs.removeKey(from)
	}
	if err != nil {
		cs.fail(err)
		return
	}
	cs.renamed(onlyNew, true)
}

// prepareRename reads the source entry and returns it with the operation that writes it under the
// new key. If there is nothing to do, it replies and returns false.
func (cs *connState) prepareRename(from, to []byte, onlyNew bool) (e space.Entry, write space.Op, ok bool) {
	e, ok, err := cs.lookup(from)
	if err == nil {
		err = checkKey(to)
	}
	switch {
	case err != nil:
	case !ok:
		cs.error("ERR no such key")
		return e, write, false
	case bytes.Equal(from, to):
		cs.renamed(onlyNew, false)
		return e, write, false
	default:
		write, err = cs.copyOp(&e, to)
	}
	if err != nil {
		cs.fail(err)
		return e, write, false
	}
	return e, write, true
}

func (cs *connState) renamed(onlyNew, done bool) {
	if onlyNew {
		cs.replyBool(done, nil)
		return
	}
	cs.out.OK()
}

// copyOp returns the operation that writes an entry's value and remaining lease under another key
// of the selected database.
func (cs *connState) copyOp(e *space.Entry, key []byte) (space.Op, error) {
	op := space.Op{Code: space.OpWrite, Key: key, Value: e.Value, Kind: e.Kind, Lease: space.Forever}
	if e.Deadline != space.Never {
		left, err := cs.leaseLeft(e)
		if err != nil {
			return op, err
		}
		op.Lease = max(left, 1)
	}
	id, err := cs.makeSpace(op)
	op.Space = id
	return op, err
}

func copyWithin(cs *connState, c Command) {
	db, replace := cs.session.DB(), false
	for i := 3; i < len(c.Args); i++ {
		switch {
		case isWord(c.Args[i], "REPLACE"):
			replace = true
		case isWord(c.Args[i], "DB") && i+1 < len(c.Args):
			n, ok := integer(c.Args[i+1])
			if !ok {
				cs.error(textNotInteger)
				return
			}
			if n < 0 || n >= Databases {
				cs.error("ERR DB index is out of range")
				return
			}
			db = int(n)
			i++
		default:
			cs.error(textSyntax)
			return
		}
	}
	if db == cs.session.DB() && bytes.Equal(c.Args[1], c.Args[2]) {
		cs.error("ERR source and destination objects are the same")
		return
	}
	cs.replyBool(cs.copyKey(c.Args[1], db, c.Args[2], replace))
}

// copyKey copies an entry of the selected database to a key of database db, on an overlay.
func (cs *connState) copyKey(from []byte, db int, to []byte, replace bool) (copied bool, err error) {
	e, ok, err := cs.lookup(from)
	if !ok || err != nil {
		return false, err
	}
	home := cs.session.DB()
	cs.session.Select(db)
	defer cs.session.Select(home)
	if !replace {
		if _, taken, err := cs.lookup(to); taken || err != nil {
			return false, err
		}
	}
	op, err := cs.copyOp(&e, to)
	if err == nil {
		err = cs.writeCopy(home, from, op)
	}
	return err == nil, err
}

// randomPage is how many of a partition's oldest entries RANDOMKEY chooses from.
const randomPage = 64

// randomKey starts at a random partition and picks one of the oldest entries of the first partition
// that is not empty. Any key of a small database can be picked, but the distribution is not
// uniform.
func randomKey(cs *connState, _ Command) {
	id, err := cs.spaceOf(cs.session.DB())
	if err != nil {
		cs.replyNoSpace(err, cs.out.Null)
		return
	}
	start := grid.Bookmark{Partition: space.PartitionID(rand.IntN(cs.commands.grid.Partitions()))}
	for _, from := range []grid.Bookmark{start, {}} {
		for done := false; !done; {
			var entries []grid.Entry
			var err error
			entries, from, done, err = cs.page(id, from, randomPage)
			if err != nil {
				cs.fail(err)
				return
			}
			if len(entries) > 0 {
				cs.out.Bulk(entries[rand.IntN(len(entries))].Key)
				return
			}
		}
	}
	cs.out.Null()
}

func flushDB(cs *connState, c Command) {
	if !flushMode(cs, c) {
		return
	}
	if err := cs.clearDatabase(cs.session.DB()); err != nil {
		cs.fail(err)
		return
	}
	cs.out.OK()
}

func flushAll(cs *connState, c Command) {
	if !flushMode(cs, c) {
		return
	}
	for db := range Databases {
		if err := cs.clearDatabase(db); err != nil {
			cs.fail(err)
			return
		}
	}
	cs.out.OK()
}

// flushMode accepts ASYNC and SYNC. Both behave the same: the reply is sent after the entries have
// been removed.
func flushMode(cs *connState, c Command) bool {
	if len(c.Args) == 1 || len(c.Args) == 2 && (isWord(c.Args[1], "ASYNC") || isWord(c.Args[1], "SYNC")) {
		return true
	}
	cs.error(textSyntax)
	return false
}

// clearPage is how many entries of a partition one command removes.
const clearPage = 512

// clearDatabase removes the entries of a database, each partition by itself. It is not atomic, so
// keys that are created meanwhile may survive.
func (cs *connState) clearDatabase(db int) error {
	id, err := cs.spaceOf(db)
	switch {
	case errors.Is(err, space.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	if def, ok := engine.Router(cs.commands.grid).State().SpaceByID(id); ok && def.Archives() {
		return cs.clearByKeys(id)
	}
	return cs.clearSpace(id)
}

// clearByKeys removes the entries of a space with a memory limit, page by page. Its partitions cannot clear it
// themselves, because they do not know the keys in the archive.
func (cs *connState) clearByKeys(id space.ID) error {
	g := cs.commands.grid
	b, cleared := g.NewBatch(), false
	for from, done := (grid.Bookmark{}), false; !done; {
		var entries []grid.Entry
		var err error
		if entries, from, done, err = g.Page(cs.ctx, id, from, clearPage); err != nil {
			return partialError(cleared, err)
		}
		b.Reset()
		for i := range entries {
			b.Do(space.Op{Code: space.OpTake, Space: id, Key: entries[i].Key})
		}
		failed := g.Run(cs.ctx, b)
		for at := range entries {
			if _, err := b.Result(at); err == nil {
				cleared = true
			} else if !errors.Is(err, space.ErrNotFound) {
				failed = worseError(failed, err)
			}
		}
		if failed != nil {
			return partialError(cleared, failed)
		}
	}
	return nil
}

func (cs *connState) clearSpace(id space.ID) error {
	left := make([]space.PartitionID, cs.commands.grid.Partitions())
	for p := range left {
		left[p] = space.PartitionID(p)
	}
	b := cs.commands.grid.NewBatch()
	cleared, ends := false, make([]uint64, len(left)) // the first round tells at which order number each partition ends
	for len(left) > 0 {
		b.Reset()
		for _, p := range left {
			b.DoIn(p, space.Op{Code: space.OpClear, Space: id, Limit: clearPage, Target: ends[p]})
		}
		if err := cs.commands.grid.Run(cs.ctx, b); err != nil {
			return err
		}
		var again []space.PartitionID
		var failed error
		for at, p := range left {
			switch r, err := b.Result(at); {
			case err != nil:
				failed = worseError(failed, err)
			case r.Count > 0:
				again, cleared, ends[p] = append(again, p), true, uint64(r.Version)
			}
		}
		if failed != nil {
			return partialError(cleared, failed)
		}
		left = again
	}
	return nil
}
