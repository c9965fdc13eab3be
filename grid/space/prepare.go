package space

import (
	"bytes"
	"hash/maphash"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// prepared is what the operations of one command come to before any of it is in
// force: one effect for each entry touched. It is scratch, reused by Apply.
type prepared struct {
	command Command // decoded by ApplyBytes
	effects []effect
	hashes  []uint64          // of the keys of effects, while they are few
	byKey   map[effectKey]int // position in effects; filled once there are many
	results []Result
	made    []int // for each operation the effect whose version it reports, or -1
	granted []grantedToken
	held    []claimEdit
	delays  int    // that the command adds to the table of claims
	values  []byte // backing of values that mutations computed
	// returned counts the bytes of the entries in results.
	returned int
	listed   uint32 // calls of list, each of which may keep the value of an effect
	mutated  int    // bytes that mutations went through
	searches int    // operations that search so far
	checked  int    // changes and prepared entries that they went through
	edits    []msgp.FieldEdit
	reply    []byte
	marked   []byte // the numbered fields of the last change with a mark
	standIn  arena.StandIn
	// responses back the entries of OpRespond.
	responses []Entry
	shared    sharedReplies
	// preparing is set while the operations behind an OpPrepare are prepared;
	// txn tags the changes of the transaction that is being finished.
	preparing bool
	txn       TxnID
	// committing is set instead of preparing if the OpPrepare commits at once. stepped records an OpStep.
	committing, stepped bool
	// validated is set while steps are installed: leases do not end, and absent keys are known to be absent.
	validated bool
	// apart marks the changes of the command: see Change.Apart.
	apart bool
	// several says that a stamped command has a transaction of several writes. writes is the scratch space of placeEffects.
	several bool
	writes  []placedWrite
	// peeks says that nothing of a stored entry is used once it is replaced, so that it may be
	// written over in place.
	peeks bool
	// isolated and independent are those of the Command.
	isolated, independent bool
	// merging is set while an OpMerge is installed, whose entries have their stamps already.
	merging bool

	// The first editing of editors are in use. work is what their requests have cost, and cut says that the
	// result of the last one did not fit into a page.
	editors  []*elementEdits
	editing  int
	work     structure.Work
	cut      bool
	requests structure.Coder
}

// effect is one entry as the command leaves it.
type effect struct {
	space   *entries
	old     arena.Record // valid if existed
	existed bool
	exists  bool
	hidden  bool  // by a claim, made before or by the command
	dirty   bool  // the command wrote, renewed, released or removed it
	cause   Cause // of the removal, if it does not exist any more
	entry   Entry // Version is unnumbered from the first write of the command until it is installed

	ends     Seq    // the claim that the command ends, or 0
	edit     int    // position in held of what becomes of its claim, from 1; 0 is none
	released bool   // the command shows the entry again
	inserted bool   // a write required the key to be absent
	byReader bool   // the change comes from the database
	cascaded bool   // it is a removal that follows a cascade there
	claimed  Time   // the end of the claim that the command makes, or 0
	delayed  bool   // that claim is a delay, and has no holder
	token    Token  // of that claim, once installed
	label    *Label // for its change; may be nil
	place    order.Place
	// defaulted is nil unless the entry is new, and has got constant defaults.
	defaulted *defaultedFields
	// removedLast says that the last write with a place was a removal. For inseparable, see addPlace.
	removedLast, inseparable bool

	replaced  bool          // the command has overwritten or removed the stored value
	elements  *elementEdits // if it has changed the elements of the structure that it leaves
	recreated bool          // the removal of the stored structure has been published, and its record has yet to be overwritten
	// While prepared.listed is below privateUntil, the value is a copy that no result refers to.
	privateUntil uint32
}

// unnumbered stands for the version of an entry that the command has written:
// the change that makes it has no number before the command is installed.
const unnumbered Seq = 1 << 63

type effectKey struct {
	space *entries
	key   string
}

// fewEffects is how many effects are searched one by one before a map pays.
const fewEffects = 128

// keySeed differs from process to process. No result depends on it.
var keySeed = maphash.MakeSeed()

func (e *effect) real() bool { return e.dirty && (e.existed || e.exists) }

// changes returns how many changes the effect comes to.
func (e *effect) changes() int {
	n := 0
	if e.real() {
		n += 1 + e.elementChanges()
	}
	if e.claimed != 0 {
		n++
	}
	return n
}

// is reports whether the entry exists with the given version, untouched so far.
func (e *effect) is(v Seq) bool { return e.exists && !e.dirty && e.entry.Version == v }

func (e *effect) version() Seq {
	if !e.exists {
		return 0
	}
	return e.entry.Version
}

func (e *effect) before() Seq {
	if !e.existed || e.recreated {
		return 0
	}
	return Seq(e.old.Version())
}

// write is set for a value that may lack fields which the columns of a reader's table supply.
func (e *effect) write(kind Kind, value []byte) {
	if e.space.columns != nil && kind == KindFields && !e.byReader {
		value = e.completeStep(value)
	}
	e.set(kind, value)
}

func (e *effect) set(kind Kind, value []byte) {
	if e.dirty && !e.exists {
		e.place.Deleted = max(e.place.Deleted, 1)
	}
	e.entry.Kind, e.entry.Value, e.entry.Version = kind, value, unnumbered
	e.exists, e.dirty, e.cause = true, true, NoCause
	e.replaced, e.elements, e.privateUntil = true, nil, 0
}

func (e *effect) remove(cause Cause) {
	e.exists, e.dirty, e.cause = false, true, cause
	e.replaced, e.elements = true, nil
	e.entry.Value, e.entry.Deadline, e.entry.Version, e.entry.Attempts, e.entry.Stamp = nil, Never, 0, 0, 0
}

// touch returns the effect for a key, as reach does, unless a claim hides the
// entry.
func (p *Partition) touch(sp *entries, key []byte) (*effect, int, Code) {
	e, n, code := p.reach(sp, key)
	if code == OK && e.hidden {
		return nil, -1, CodeClaimed
	}
	return e, n, code
}

// reach returns the effect for a key, beginning with the entry as it is stored,
// hidden or not, and its position. An entry past its deadline is expired on the
// spot: that stands whatever becomes of the command.
func (p *Partition) reach(sp *entries, key []byte) (*effect, int, Code) {
	if len(key) == 0 {
		return nil, -1, CodeInvalid
	}
	if len(key) > MaxKeyBytes {
		return nil, -1, CodeTooLarge
	}
	pr := p.prep
	hash := maphash.Bytes(keySeed, key)
	if i := pr.indexBy(hash, sp, key); i >= 0 {
		return &pr.effects[i], i, OK
	}
	e := effect{space: sp, entry: Entry{Key: key}}
	if r, ok := pr.stored(sp, key); ok {
		if p.gone(sp, r) && !pr.validated {
			p.expireEntry(sp, r)
		} else {
			e.old, e.existed, e.exists, e.entry, e.hidden = r, true, true, entryOf(r), isHidden(r)
			e.entry.Claimed = false // hidden says it
		}
	} else if !pr.validated && !p.absentHere(sp, key) {
		return nil, -1, CodeArchived
	}
	i := len(pr.effects)
	pr.effects = append(pr.effects, e)
	switch {
	case i < fewEffects:
		pr.hashes = append(pr.hashes, hash)
	case pr.byKey != nil:
		pr.byKey[effectKey{sp, string(key)}] = i
	default:
		pr.byKey = make(map[effectKey]int, 4*fewEffects)
		for j := range pr.effects {
			pr.byKey[effectKey{pr.effects[j].space, string(pr.effects[j].entry.Key)}] = j
		}
	}
	return &pr.effects[i], i, OK
}

// stored returns the record of a key.
func (pr *prepared) stored(sp *entries, key []byte) (arena.Record, bool) {
	if pr.peeks {
		return sp.table.Peek(key)
	}
	return sp.table.Find(key)
}

func (pr *prepared) index(sp *entries, key []byte) int {
	return pr.indexBy(maphash.Bytes(keySeed, key), sp, key)
}

func (pr *prepared) indexBy(hash uint64, sp *entries, key []byte) int {
	if pr.byKey != nil {
		if i, ok := pr.byKey[effectKey{sp, string(key)}]; ok {
			return i
		}
		return -1
	}
	for i, h := range pr.hashes {
		if h == hash && pr.effects[i].space == sp && bytes.Equal(pr.effects[i].entry.Key, key) {
			return i
		}
	}
	return -1
}

func (pr *prepared) find(sp *entries, key []byte) *effect {
	if len(pr.effects) == 0 {
		return nil
	}
	if i := pr.index(sp, key); i >= 0 {
		return &pr.effects[i]
	}
	return nil
}

// list makes the entries of a result and counts their bytes.
func (pr *prepared) list(es ...Entry) []Entry {
	pr.listed++
	for i := range es {
		pr.returned += len(es[i].Key) + len(es[i].Value)
	}
	return es
}

// respond is list for a response, in memory that is used again.
func (pr *prepared) respond(value []byte) []Entry {
	pr.responses = append(pr.responses, Entry{Value: value})
	n := len(pr.responses)
	return pr.list(pr.responses[n-1 : n : n]...)
}

// returns reports whether an operation puts entries into the reply.
func (o *Op) returns() bool {
	switch o.Code {
	case OpRead, OpTakeMatch, OpReadMatch, OpRespond, OpClaim, OpClaimMatch, OpStructure:
		return true
	case OpWrite, OpTake, OpChange, OpChangeMatch:
		return o.Flags&FlagReturn != 0
	}
	return false
}

// peeks reports whether neither an operation's result nor the entry that it writes refers to the
// stored value. That is so for those that commit a handler or a transaction, and for counters.
func (o *Op) peeks() bool {
	switch o.Code {
	case OpChange:
		return len(o.Mutations) == 1 && o.Mutations[0].addsToWhole()
	case OpCheck, OpCheckValue, OpRespond:
		return true
	case OpPrepare:
		return o.Flags&FlagCommit != 0
	case OpWrite, OpTake:
		return !o.returns()
	}
	return false
}

// peeks reports whether all of the command's operations do.
func (c *Command) peeks() bool {
	for i := range c.Ops {
		if !c.Ops[i].peeks() {
			return false
		}
	}
	return true
}

// searches reports whether an operation finds its entries by what they are.
func (o *Op) searches() bool {
	switch o.Code {
	case OpTakeMatch, OpReadMatch, OpClaimMatch, OpChangeMatch, OpClear, OpCheckMatch:
		return true
	}
	return false
}

// room returns how many entries an operation that searches may still touch, at
// most as many as it asks for.
func (pr *prepared) room(o *Op) int {
	return min(max(o.Limit, 1), max(0, maxTouched-len(pr.effects)))
}

// blocked reports whether an operation has failed because of a lock, for lack of a transaction's checks, or because the command
// has used up one of its budgets, rather than because of its own arguments or entry.
func (pr *prepared) blocked(o *Op, code Code) bool {
	if code != CodeTooLarge {
		return code == CodeLocked || pr.results[len(pr.results)-1].unchecked()
	}
	return o.returns() && pr.returned >= maxReplyBytes ||
		len(o.Mutations) > 0 && pr.mutated > maxMutated || pr.work.Exhausted() || pr.cut ||
		o.searches() && (pr.searches > MaxSearches || pr.room(o) == 0 || pr.checked > maxCheckedTogether)
}

// fillVersions fills in the versions and orders that the installed effects got. An
// entry that the command itself has written has one version, also where an
// operation of the command saw it on the way.
func (pr *prepared) fillVersions() {
	for i := range pr.results {
		r := &pr.results[i]
		n := pr.made[i]
		made := pr.left(n)
		if r.Version == unnumbered {
			r.Version = made.Version
		}
		for j := range r.Entries {
			e := &r.Entries[j]
			if e.Version != unnumbered {
				continue
			}
			if n >= 0 && len(r.Entries) > 1 { // several entries of one space
				made = pr.left(pr.index(pr.effects[n].space, e.Key))
			}
			e.Version, e.Order = made.Version, max(made.Order, e.Order)
		}
	}
}

// left returns the entry as the effect at n leaves it: zero if there is no such
// effect, or if the command removed the entry again.
func (pr *prepared) left(n int) Entry {
	if n < 0 || !pr.effects[n].exists {
		return Entry{}
	}
	return pr.effects[n].entry
}

// discard forgets what an aborted command of n operations prepared: its results
// say only which operation failed and why.
func (pr *prepared) discard(n, failed int) { pr.abort(n, failed, pr.results[failed].Code) }

// abort is discard with the reason.
func (pr *prepared) abort(n, failed int, code Code) {
	why := pr.explanation(failed)
	pr.results = pr.results[:0]
	for range n {
		pr.results = append(pr.results, Result{Code: CodeAborted})
	}
	pr.results[failed] = Result{Code: code, Entries: why}
}

// maxScratch, maxScratchEdits and maxScratchOps bound the buffers that are kept from one
// command to the next. Only the commit of a large transaction exceeds the last.
const (
	maxScratch      = 1 << 20
	maxScratchEdits = 256
	maxScratchOps   = 2 * maxTouched
)

// dropEffects forgets the entries that were touched so far.
func (pr *prepared) dropEffects() {
	clear(pr.effects)
	pr.effects, pr.hashes, pr.byKey = pr.effects[:0], pr.hashes[:0], nil
}

func (pr *prepared) reset() {
	pr.dropEffects()
	if pr.requests.Reset(); pr.editing > 0 {
		pr.resetEdits()
	}
	clear(pr.results)
	clear(pr.held)
	clear(pr.responses)
	if pr.committing {
		pr.shared.reset()
	}
	pr.granted, pr.held, pr.responses = pr.granted[:0], pr.held[:0], pr.responses[:0]
	pr.preparing, pr.txn, pr.apart, pr.peeks, pr.isolated = false, TxnID{}, false, false, false
	pr.merging, pr.committing, pr.stepped, pr.validated = false, false, false, false
	pr.results, pr.made, pr.returned = pr.results[:0], pr.made[:0], 0
	pr.mutated, pr.searches, pr.checked, pr.listed, pr.delays = 0, 0, 0, 0, 0
	if cap(pr.results) > maxScratchOps {
		pr.effects, pr.results, pr.made = nil, nil, nil
	}
	if cap(pr.edits) > maxScratchEdits {
		pr.edits = nil
	}
	clear(pr.edits[:cap(pr.edits)])
	// Values of the last command may be referred to by nobody now: entries and
	// changes were copied on install, replies when they were encoded.
	pr.values = pr.values[:0]
	if cap(pr.values) > maxScratch {
		pr.values = nil
	}
	if cap(pr.reply) > maxScratch {
		pr.reply = nil
	}
}

func emptyValue(kind Kind) []byte {
	if kind == KindFields {
		return []byte{0x80}
	}
	return []byte{}
}

// checkValue reports whether a space takes values of a kind and size.
func checkValue(def *Definition, kind Kind, size int) Code {
	switch {
	case size > MaxValueBytes, size > MaxEventualBytes && def.Mode == Eventual:
		return CodeTooLarge
	case def.Shape == ShapeFields && kind != KindFields, def.Shape == ShapeBytes && kind != KindBytes:
		return CodeWrongKind
	}
	return OK
}
