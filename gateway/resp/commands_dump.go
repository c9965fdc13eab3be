package resp

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/redisdata"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// DUMP and RESTORE. The RESTORE of a string is one write, which is staged. That of any other value is a transaction, so
// nobody sees a part of it, and so is the DUMP of a structure, which takes several reads.

const (
	// maxRestoredBytes bounds the operations of a RESTORE by what a transaction can write to one partition. It ends the
	// decoding of a larger payload early.
	maxRestoredBytes = space.MaxCommandBytes
	// maxExpandedBytes bounds what the compressed strings of a payload expand to. They include deleted entries of streams.
	maxExpandedBytes = 4 * maxRestoredBytes
	// maxDumpBytes bounds a payload, which is built in memory.
	maxDumpBytes = txnReplyBytes - 1<<20
	// unmeasuredDumpBytes is how much of a payload is built before it is known to fit maxDumpBytes.
	unmeasuredDumpBytes = 4 << 20
	// firstDumpElements is the number that is read before their size is known.
	firstDumpElements = 16
	maxFrequency      = 255
)

const (
	textBusyKey    = "BUSYKEY Target key name already exists."
	textBadPayload = "ERR DUMP payload version or checksum are wrong"
	textBadFormat  = "ERR Bad data format"
)

var (
	errRestoreSize = &space.Error{
		Code: space.CodeTooLarge, Hint: "nothing was changed; spacegrid import loads larger keys from a dump file",
		Detail: fmt.Sprintf("RESTORE writes at most %d elements, of %d MiB together", structure.MaxEditsTogether, maxRestoredBytes>>20),
	}
	errDumpSize = &space.Error{
		Code: space.CodeTooLarge, Hint: "spacegrid export writes larger keys to a dump file",
		Detail: fmt.Sprintf("a payload of DUMP has at most %d MiB", maxDumpBytes>>20),
	}
)

func dumpCommands() commandSet {
	restore := transactional(restoreWithin)
	restore.stage, restore.stepwise = stageRestoreString, func(c Command) bool { return !rdb.HoldsString(c.Args[3]) }
	return commandSet{
		specs: []Spec{
			{"dump", 2, ReadOnly, firstKey, Generic, "2.6.0", "Returns the value of a key in the binary format of Redis.", nil},
			{"restore", -4, Write | DenyOOM | Dangerous, firstKey, Generic, "2.6.0", "Writes a key from a payload of DUMP.", nil},
			{"restore-asking", -4, Write | DenyOOM | Dangerous, firstKey, Generic, "3.0.0", "Is RESTORE, as the MIGRATE of a Redis cluster sends it.", nil},
		},
		actions: map[string]commandAction{"dump": {standalone: dumpKey, onOverlay: dumpKey}, "restore": restore, "restore-asking": restore},
		needs:   map[requiredRight]string{{access.Read, onKeys}: "dump", {access.Write, onKeys}: "restore restore-asking"},
	}
}

func dumpKey(cs *connState, c Command) {
	e, found, err := cs.lookup(c.Args[1])
	switch {
	case err != nil:
		cs.fail(err)
	case !found:
		cs.out.Null()
	case e.Kind.IsStructure() && cs.overlay == nil:
		cs.execOneOnOverlay(c)
	default:
		payload, err := cs.payloadOf(c.Args[1], &e)
		if err != nil {
			cs.fail(err)
			return
		}
		cs.out.Bulk(payload)
	}
}

// payloadOf encodes an entry. It reads the elements of a structure, which must be on an overlay. A large one is read
// twice, first only to measure it, so that a refusal does not take the memory of a whole payload.
func (cs *connState) payloadOf(key []byte, e *space.Entry) ([]byte, error) {
	w, whole, err := cs.encodePayload(key, e, unmeasuredDumpBytes)
	if err == nil && !whole {
		w, _, err = cs.encodePayload(key, e, maxDumpBytes)
	}
	if err != nil {
		return nil, err
	}
	return w.Finish()
}

// encodePayload adds an entry to a new writer. If that exceeds keep bytes, it only measures the rest, and whole is false.
func (cs *connState) encodePayload(key []byte, e *space.Entry, keep int) (w *rdb.PayloadWriter, whole bool, err error) {
	kind, root, elements, _ := redisdata.Describe(e)
	w, whole = rdb.NewPayloadWriter(kind, root), true
	w.Add(elements...)
	for read, limit := 0, firstDumpElements; read < root.Elements; {
		page, err := cs.request(key, &structure.Dump{Kind: kind, Offset: read, Limit: limit})
		if err != nil {
			return nil, false, err
		}
		for _, x := range page.Elements {
			if w.Add(x); w.Len() > maxDumpBytes {
				return nil, false, errDumpSize
			}
		}
		if w.Len() > keep {
			w.Discard()
			whole = false
		}
		read, limit = read+limit, nextDumpLimit(page.Elements)
	}
	return w, whole, nil
}

// nextDumpLimit returns how many elements like those of a page fill about one more, since a read is limited only by
// their number.
func nextDumpLimit(page []structure.Element) int {
	largest := 1
	for _, x := range page {
		largest = max(largest, len(x.ID)+len(x.Value))
	}
	return min(max(structure.PageBytes/largest, 1), copyElements)
}

// restoration is a parsed RESTORE.
type restoration struct {
	key     []byte
	replace bool
	lease   time.Duration
	expired bool
	steps   []redisdata.Step
	// refusal is the error reply for the payload. That for a key which exists takes priority.
	refusal string
}

// parseRestore returns the error reply for wrong arguments. IDLETIME and FREQ are checked and not used.
func (cs *connState) parseRestore(c Command) (r restoration, refusal string) {
	a, form := &argReader{rest: c.Args[4:]}, expiryForm{unit: time.Millisecond}
	for idle, frequency := false, false; a.more(); {
		switch {
		case a.word("REPLACE"):
			r.replace = true
		case a.word("ABSTTL"):
			form.absolute = true
		case !frequency && a.option("IDLETIME", 1):
			idle = true
			a.failIf(a.int() < 0, "ERR Invalid IDLETIME value, must be >= 0")
		case !idle && a.option("FREQ", 1):
			frequency = true
			a.failIf(uint64(a.int()) > maxFrequency, "ERR Invalid FREQ value, must be >= 0 and <= 255")
		default:
			a.fail(textSyntax)
		}
	}
	if r.key, r.lease = c.Args[1], space.Forever; a.refusal != "" {
		return r, a.refusal
	}
	db, err := cs.restoreTarget()
	if err = cmp.Or(checkKey(r.key), err); err != nil {
		return r, errorText(err)
	}
	switch ttl, ok := integer(c.Args[2]); {
	case !ok:
		r.refusal = textNotInteger
	case ttl < 0:
		r.refusal = "ERR Invalid TTL value, must be >= 0"
	case ttl > 0:
		if r.lease, r.expired, ok = form.lease(ttl, cs.now()); !ok {
			r.refusal = "ERR invalid expire time in 'restore' command"
		}
	}
	if r.refusal == "" {
		r.refusal = payloadRefusal(r.decode(&db, c.Args[3]))
	}
	cs.labelRestore(db.Level)
	return r, ""
}

// restoreTarget returns the selected database, or what its first write makes it.
func (cs *connState) restoreTarget() (redisdata.Database, error) {
	g, number := cs.commands.grid, cs.session.DB()
	db := redisdata.NewDatabase(number, engine.Router(g).State().Level)
	if _, err := cs.spaceOf(number); isNotFound(err) {
		return db, nil
	}
	def, err := g.Describe(cs.ctx, db.Def.Name)
	if errors.Is(err, grid.ErrNoSpace) {
		return db, nil
	}
	db.Def = def
	return db, err
}

// labelRestore chooses the keyspace event of the writes. Older members do not know that of RESTORE, and get the general one.
func (cs *connState) labelRestore(level space.Level) {
	switch {
	case cs.labels.name == "":
	case level >= space.LevelEviction:
		cs.labels.name = "restore"
	default:
		cs.labels.name = "restore-asking" // which has no event
	}
}

// decode turns the whole payload into steps before any of them runs, so a damaged one changes nothing.
func (r *restoration) decode(db *redisdata.Database, payload []byte) error {
	v, err := rdb.OpenPayload(payload, maxExpandedBytes)
	if err != nil {
		return err
	}
	size, elements := 0, 0
	return db.Convert(r.key, v, func(s redisdata.Step) error {
		if size, elements = size+len(s.Op.Value), elements+s.Elements; size > maxRestoredBytes || elements > structure.MaxEditsTogether {
			return errRestoreSize
		}
		r.steps = append(r.steps, s)
		return nil
	})
}

func payloadRefusal(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, rdb.ErrChecksum), errors.Is(err, rdb.ErrVersion):
		return textBadPayload
	case errors.Is(err, rdb.ErrDamaged), errors.Is(err, rdb.ErrTruncated), errors.Is(err, redisdata.ErrEmpty):
		return textBadFormat
	case errors.Is(err, rdb.ErrExpansion):
		return errorText(errRestoreSize)
	case rdb.IsUnsupported(err):
		return "ERR the key cannot be restored whole: " + err.Error() + " (nothing was changed)"
	}
	return errorText(err)
}

func stageRestoreString(cs *connState, c Command) {
	r, refusal := cs.parseRestore(c)
	switch {
	case refusal != "", r.refusal != "" && r.replace:
		cs.refuse(cmp.Or(refusal, r.refusal))
	case r.refusal == "" && !r.expired:
		write := r.steps[0].Op
		if write.Lease = r.lease; !r.replace {
			write.Mode = space.ModeInsert
		}
		cs.addReply(c, cs.do(write), 1, func(cs *connState, p *pendingReply) {
			_, err := cs.result(p.at)
			cs.replyRestored(errors.Is(err, space.ErrExists), "", err)
		})
	case r.replace:
		cs.addReply(c, cs.do(space.Op{Code: space.OpTake, Key: r.key}), 1, func(cs *connState, p *pendingReply) {
			_, err := cs.tally(p)
			cs.replyRestored(false, "", err)
		})
	default: // nothing is written, and only the reply depends on the key
		cs.addReply(c, cs.get(r.key), 1, func(cs *connState, p *pendingReply) {
			_, busy, err := cs.entry(p.at)
			cs.replyRestored(busy, r.refusal, err)
		})
	}
}

func restoreWithin(cs *connState, c Command) {
	r, refusal := cs.parseRestore(c)
	if refusal != "" {
		cs.error(refusal)
		return
	}
	var busy bool
	var err error
	if !r.replace {
		_, busy, err = cs.lookup(r.key)
	}
	if !busy && err == nil && r.refusal == "" {
		err = cs.allOrNothing(cs.writeRestored(&r))
	}
	cs.replyRestored(busy, r.refusal, err)
}

func (cs *connState) writeRestored(r *restoration) error {
	if err := cs.removeKey(r.key); err != nil || r.expired {
		return err
	}
	for i := range r.steps {
		if _, err := cs.runOne(r.steps[i].Op); err != nil {
			return err
		}
	}
	_, err := cs.runOne(space.Op{Code: space.OpRenew, Key: r.key, Lease: r.lease})
	return err
}

func (cs *connState) replyRestored(busy bool, refusal string, err error) {
	switch {
	case busy:
		cs.error(textBusyKey)
	case err != nil:
		cs.fail(err)
	case refusal != "":
		cs.error(refusal)
	default:
		cs.out.OK()
	}
}
