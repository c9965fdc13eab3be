package space

import (
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

const (
	// maxExpirePerCommand bounds how many due entries one command removes beyond
	// those it touches. The rest are invisible already and go with the next ones.
	maxExpirePerCommand = 256
	// maxReplyBytes bounds the entries of one reply, give or take one: a take or
	// read of many stops early rather than exceed it, and an operation that finds
	// it used up by those before it is refused. Replies are kept on every replica.
	maxReplyBytes = 4 << 20
	// MaxSearches bounds the operations of one command that search by template and
	// predicate, all of them inside Apply: each passes what those before it have
	// taken. To get many entries, give one search a limit. From level 25 on, the checks
	// of a transaction's searches do not count: deleting a parent has one for each foreign key.
	MaxSearches = 256
	// maxTouched bounds the entries that the searches of one command take, claim,
	// change or clear: some tens of milliseconds. A search finds fewer rather than
	// exceed it, and one that finds it used up by those before it is refused.
	maxTouched = 4 * MaxOps
)

// Apply runs a command that the leader has stamped with its time on the
// partition's clock, and returns the encoded [Reply], which is the caller's to
// keep but not to change. Apply never fails and never blocks: what cannot be
// done is said in the reply. One goroutine at a time.
//
// The steps are those of the package comment: a repeat is answered from the
// table; leases that are due end; every operation is prepared against the state
// and the operations before it; then, if nothing aborts the command, all that
// was prepared is installed, one change for each entry touched.
func (p *Partition) Apply(now Time, c *Command) []byte {
	p.begin(now)
	p.setCommit(c)
	if c.Session != 0 {
		if reply := p.identify(c); reply != nil {
			return reply
		}
	}
	p.busy.Add(1)
	p.catchUp()
	kept := p.run(c)
	p.serve()
	p.log.publish()
	p.busy.Add(1)
	return kept
}

// identify looks a client's command up in the table of kept answers. It returns the reply to a repeat or to an
// identity that is refused, and nil if the command is to be applied.
func (p *Partition) identify(c *Command) []byte {
	if c.History != p.history {
		return p.refuse(CodeHistory)
	}
	kept, code := p.sessions.lookup(c, p.clock)
	if kept != nil {
		return kept
	}
	if code != OK {
		return p.refuse(code)
	}
	p.sessions.dropAcked(c)
	return nil
}

// Scratch is the memory in which commands are worked out. Each partition has its own. A goroutine that
// applies to many in turn is faster with one for all, which stays in the processor's cache. The zero
// value is ready.
//
// Deprecated: It is internal to the grid.
type Scratch struct {
	prep    prepared
	encoded []byte // of DirectLogged
	decoded Command
}

// ApplyWith is [Partition.Apply] in the caller's scratch, of which it keeps nothing.
func (p *Partition) ApplyWith(s *Scratch, now Time, c *Command) []byte {
	own := p.prep
	p.prep = &s.prep
	reply := p.Apply(now, c)
	p.prep = own
	return reply
}

// begin makes ready for a command, whatever becomes of it.
func (p *Partition) begin(now Time) {
	p.waits.begin()
	p.mark, p.unread, p.commit.Stamp.Term, p.checks = 0, nil, 0, checkResults{}
	p.clock = max(p.clock, now)
}

// catchUp does what has become due by the clock, and a step of what is done bit by bit.
func (p *Partition) catchUp() {
	if p.calm() {
		return
	}
	p.lapse()
	p.expire(maxExpirePerCommand)
	p.forgetOutcomes()
	p.build(buildStep)
	p.serve()
}

// calm reports whether there is nothing at all that catchUp looks at.
func (p *Partition) calm() bool {
	n := p.waits.ends.Len() + p.waits.offers.waiting.Len() + p.claims.deadlines.Len() + p.txns.ends.Len() + len(p.unbuilt)
	return !p.active.anyLease() && n == 0
}

// run carries out a command that is not a repeat and returns its reply, kept if
// it may be asked for again.
func (p *Partition) run(c *Command) []byte {
	var reply Reply
	switch {
	case len(c.Parts) > 0:
		return p.refuse(CodeInvalid) // see ApplyOnePhase
	case len(c.Ops) == 1 && c.Ops[0].Code >= OpEpoch:
		reply = p.applySystem(c)
	case len(c.Ops) == 1 && c.Ops[0].Code == OpCancel:
		reply = p.applyCancel(c)
	case p.unknown(c), p.missesRows(c):
		return p.refuse(CodeArchived)
	default:
		reply = p.applyOps(c)
	}
	p.prep.reply = reply.Append(p.prep.reply[:0])
	defer p.prep.reset() // it lets go of a large reply: not before that is copied
	if c.Session == 0 {
		return slices.Clone(p.prep.reply)
	}
	kept := p.sessions.keep(c, reply.Code, p.prep.reply)
	if reply.Code == CodeWaiting {
		p.wait(c)
	}
	return kept
}

// ApplyBytes decodes a command and applies it. A command that does not decode is
// refused with its reason; nothing but the clock changes. See Unread.
func (p *Partition) ApplyBytes(now Time, b []byte) []byte {
	if len(b) > 0 && b[0] == checkedFormat && p.Level() >= LevelIndexChecks {
		return p.applyChecked(now, b)
	}
	return p.applyEncoded(now, b)
}

func (p *Partition) applyEncoded(now Time, b []byte) []byte {
	if len(b) > 0 && b[0] == decidedFormat && p.Level() >= LevelOnePhase {
		if reply, err := p.applyDecided(now, b); err == nil {
			return reply
		}
	}
	if err := DecodeCommand(&p.prep.command, b); err != nil {
		p.begin(now)
		code := codeOf(err)
		if p.Level() >= LevelFields && code != CodeTooLarge { // a limit is the same for all
			p.unread = err
		}
		return p.refuse(code)
	}
	return p.Apply(now, &p.prep.command)
}

// refuse answers a command that has no effect and whose answer is not kept.
func (p *Partition) refuse(code Code) []byte {
	r := p.reply(code)
	return r.Append(nil)
}

func (p *Partition) reply(code Code) Reply {
	return Reply{Code: code, Failed: -1, Clock: p.clock, Seq: p.seq, Epoch: p.epoch}
}

func (p *Partition) applyOps(c *Command) Reply {
	if n := len(c.Ops); n > 0 && c.Ops[0].plain() {
		if results := slices.Grow(p.prep.results, n)[:n]; p.writePlainly(c, results) {
			r := p.reply(OK)
			p.prep.results, r.Results = results, results
			return r
		}
	}
	if isTxn(c) {
		return p.applyTxn(c)
	}
	if c.mayWait() && c.Ops[0].reserves() {
		return p.applyReserve(c)
	}
	code, failed := p.prepare(c)
	if code != OK && c.mayWait() && mayCome(p.prep.results[failed].Code) {
		if p.prep.results[failed].Code = p.mustWait(c); p.prep.results[failed].Code == CodeWaiting {
			return p.reply(CodeWaiting)
		}
	}
	if code == OK {
		p.prep.apart = c.apart() && !p.prep.several
		p.install()
	} else {
		p.prep.discard(len(c.Ops), failed)
	}
	r := p.reply(code)
	r.Failed = failed
	r.Results = p.prep.results
	return r
}

// prepare works out what every operation does, without doing it. It returns OK,
// or CodeAborted and the operation that failed.
func (p *Partition) prepare(c *Command) (Code, int) {
	p.prep.peeks, p.prep.isolated, p.prep.independent = c.peeks(), c.Isolated, c.Independent
	labelled := false
	for i := range c.Ops {
		labelled = labelled || c.Ops[i].Label != nil
		p.prep.results = append(p.prep.results, Result{})
		p.prep.made = append(p.prep.made, -1)
		code := CodeInvalid
		if c.Ops[i].isSharedResponse() && p.Level() >= LevelSharedCalls {
			code = p.prepareSharedReply(c, &c.Ops[i])
		} else if (c.Ops[i].Wait == 0 || c.mayWait()) && !c.Ops[i].reserves() {
			code = p.prepareOp(&c.Ops[i], i)
		}
		p.prep.results[i].Code = code
		if code != OK && (!c.Independent || c.Isolated && p.prep.blocked(&c.Ops[i], code)) {
			return CodeAborted, i
		}
	}
	if labelled {
		p.labelEffects(c)
	}
	p.prep.several = p.stamped() && p.placeEffects(c)
	return OK, -1
}

func (p *Partition) prepareOp(o *Op, i int) Code {
	if p.prep.returned >= maxReplyBytes && o.returns() {
		return CodeTooLarge
	}
	if o.searches() && (o.Code != OpCheckMatch || p.Level() < levelWide) {
		if p.prep.searches++; p.prep.searches > MaxSearches || o.Code != OpReadMatch && o.Code != OpCheckMatch && p.prep.room(o) == 0 {
			return CodeTooLarge
		}
	}
	switch {
	case o.Code == OpPrepare && i == 0 && (p.prep.preparing || p.prep.committing):
		return OK
	case o.Code == OpStep && (p.prep.preparing || p.prep.committing) && p.Level() >= LevelSnapshots:
		p.prep.stepped = true
		return OK
	case o.isPhase(), p.prep.preparing && !o.preparable(p.Level()):
		return CodeInvalid
	}
	if o.Code == OpRespond {
		p.prep.results[i].Entries = p.prep.respond(o.Value)
		p.prep.results[i].Count = o.Limit
		if o.Match != 0 && p.Level() >= LevelOrigins {
			p.prep.results[i].Version = o.Match &^ unnumbered
		}
		return OK
	}
	if o.Code == OpAck || o.Code == OpNack || o.Code == OpExtend {
		return p.prepareHeld(o, i)
	}
	sp := p.space(o.Space)
	if sp == nil {
		return CodeNoSpace
	}
	if sp.converts {
		var code Code
		if o, code = p.conformed(sp, o); code != OK {
			return code
		}
	}
	if o.searches() && sp.archives() {
		return CodeArchived
	}
	if code := p.locked(o); code != OK {
		return code
	}
	if sp.def.Source.bound() {
		if code, done := p.prepareSourced(sp, o, i); done {
			return code
		}
	}
	if code := p.checkMark(sp, o); code != OK {
		return code
	}
	switch o.Code {
	case OpWrite:
		return p.prepareWrite(sp, o, i)
	case OpTake:
		return p.prepareTake(sp, o, i)
	case OpTakeMatch, OpReadMatch:
		return p.prepareMatch(sp, o, i)
	case OpChange:
		return p.prepareChange(sp, o, i)
	case OpChangeMatch:
		return p.prepareChangeMatch(sp, o, i)
	case OpRenew:
		return p.prepareRenew(sp, o, i)
	case OpCheck, OpRead:
		return p.prepareRead(sp, o, i)
	case OpClear:
		return p.prepareClear(sp, o, i)
	case OpClaim:
		return p.prepareClaim(sp, o, i)
	case OpClaimMatch:
		return p.prepareClaimMatch(sp, o, i)
	case OpCheckMatch:
		if o.counts() && p.Level() >= LevelIndexChecks {
			return p.prepareCountCheck(sp, o)
		}
		return p.prepareCheckMatch(sp, o)
	case OpStructure:
		return p.prepareStructure(sp, o, i)
	case OpWake, OpReadJobs:
		return p.prepareJobOp(sp, o, i)
	case OpDelay:
		return p.prepareDelay(sp, o)
	case OpCheckValue:
		if p.knows(o) {
			return p.prepareCheckValue(sp, o, i)
		}
	}
	return CodeInvalid
}

func (p *Partition) prepareWrite(sp *entries, o *Op, i int) Code {
	if code := checkValue(&sp.def, o.Kind, len(o.Value)); code != OK {
		return code
	}
	deadline, code := p.grant(sp, o.Lease)
	if code != OK {
		return code
	}
	e, n, code := p.touch(sp, o.Key)
	value := o.Value
	if code == OK && sp.columns != nil {
		value, code = p.writtenValue(e, o)
	}
	if code == OK {
		code = p.guarded(sp, o.Kind, value)
	}
	switch {
	case code != OK:
		return code
	case o.Mode == ModeInsert && e.exists:
		return CodeExists
	case o.Mode == ModeUpdate && !e.exists:
		return CodeNotFound
	case o.Match != 0 && !e.is(o.Match):
		return CodeConflict
	}
	if code := p.unmet(o, e.exists, &e.entry); code != OK {
		return code
	}
	if !sp.def.routed(o.Key, o.Kind, o.Value) || !p.withinLimits(sp, o.Key, o.Kind, e.valueBefore(o.Place.Deleted != 0), value) {
		return CodeInvalid
	}
	if (o.Flags&FlagKeepLease == 0 || !e.exists) && p.refusesLease(sp, o.Key, o.Lease) {
		return CodeInvalid
	}
	if o.Flags&FlagReturn != 0 && e.exists {
		if e.entry.Kind.IsStructure() {
			return CodeWrongKind // the caller would not get the elements
		}
		p.prep.results[i].Entries = p.prep.list(e.entry)
	}
	e.inserted = e.inserted || o.Mode == ModeInsert
	e.noteDefaults(o.Value, nil)
	if o.Flags&FlagKeepLease == 0 || !e.exists {
		e.entry.Deadline = deadline
	}
	e.set(o.Kind, value)
	p.prep.results[i].Version = unnumbered
	p.prep.made[i] = n
	return OK
}

func (p *Partition) prepareTake(sp *entries, o *Op, i int) Code {
	e, _, code := p.touch(sp, o.Key)
	switch {
	case code != OK:
		return code
	case !e.exists:
		return CodeNotFound
	case o.Match != 0 && !e.is(o.Match):
		return CodeConflict
	}
	if code := p.unmet(o, e.exists, &e.entry); code != OK {
		return code
	}
	if o.Flags&FlagReturn == 0 {
		e.remove(Deleted)
		return OK
	}
	if e.entry.Kind.IsStructure() {
		return CodeWrongKind // the caller would not get the elements
	}
	p.prep.results[i].Entries = p.prep.list(e.entry)
	e.remove(Taken)
	return OK
}

// prepareMatch finds the first entries that match, taking into account what the
// operations before it prepared, and takes them if asked.
func (p *Partition) prepareMatch(sp *entries, o *Op, i int) Code {
	f, code := p.filter(o.Template, o.Predicate)
	if code != OK {
		return code
	}
	var found []Entry
	limit, allowScan := max(o.Limit, 1), o.Flags&FlagAllowScan != 0
	if o.Code == OpTakeMatch {
		found, code = p.findToHandOut(sp, &f, p.prep.room(o), allowScan)
	} else {
		found, code = p.find(sp, &f, limit, allowScan, false)
	}
	if code != OK {
		return code
	}
	if len(found) == 0 {
		return CodeNotFound
	}
	p.prep.results[i].Entries = p.prep.list(found...)
	if o.Code == OpReadMatch {
		for j := range found {
			if found[j].Version == unnumbered {
				p.prep.made[i] = p.prep.index(sp, found[j].Key) // settle needs one of them
			}
		}
		return OK
	}
	for j := range found {
		e, _, code := p.touch(sp, found[j].Key)
		if code != OK {
			panic("space: an entry that matched cannot be touched")
		}
		e.remove(Taken)
	}
	return OK
}

// find returns copies of at most limit entries that match: stored ones by order,
// then those that this command has prepared to add. To take they must not be
// locked by a prepared transaction, and not be structures.
func (p *Partition) find(sp *entries, f *filter, limit int, allowScan, take bool) ([]Entry, Code) {
	return p.findAmong(sp, f, limit, allowScan, take, !take)
}

func (p *Partition) findAmong(sp *entries, f *filter, limit int, allowScan, take, structures bool) ([]Entry, Code) {
	var found []Entry
	size := p.prep.returned
	add := func(e Entry) bool {
		if structures || !e.Kind.IsStructure() {
			found = append(found, e)
			size += len(e.Key) + len(e.Value)
		}
		return len(found) < limit && size < maxReplyBytes
	}
	more := true
	code := sp.match(f, 0, allowScan, func(r arena.Record) bool {
		if p.gone(sp, r) || take && p.txns.holds(sp.def.ID, r.Key()) {
			return true
		}
		e := entryOf(r)
		if x := p.prep.find(sp, e.Key); x != nil {
			if !x.exists || x.hidden || !f.matches(x.entry.Kind, x.entry.Value) {
				return true
			}
			e = x.entry
		}
		more = add(e)
		return more
	})
	if code != OK && more {
		return nil, code
	}
	for j := range p.prep.effects {
		x := &p.prep.effects[j]
		// An entry whose new value matches though its stored one does not is
		// found here, after the others: its place in the order would need a
		// merge, which a command that changes and searches at once can do without.
		if !more || x.space != sp || !x.exists || x.hidden || !x.dirty || !f.matches(x.entry.Kind, x.entry.Value) {
			continue
		}
		if x.existed && !isHidden(x.old) && f.matches(kindOf(x.old), x.old.Value()) {
			continue
		}
		more = add(x.entry)
	}
	return found, OK
}

func (p *Partition) prepareChange(sp *entries, o *Op, i int) Code {
	if len(o.Mutations) == 1 && o.Mutations[0].throttles() && p.Level() >= LevelStructures {
		return p.prepareThrottle(sp, o, i)
	}
	e, n, code := p.touch(sp, o.Key)
	switch {
	case code != OK:
		return code
	case !e.exists && o.Flags&FlagCreate == 0:
		return CodeNotFound
	case o.Match != 0 && !e.is(o.Match):
		return CodeConflict
	}
	if code := p.unmet(o, e.exists, &e.entry); code != OK {
		return code
	}
	kind, value, deadline := e.entry.Kind, e.entry.Value, e.entry.Deadline
	if !e.exists {
		kind, value = o.Kind, emptyValue(o.Kind)
	}
	if o.changesBits() {
		return p.prepareBits(e, o, i, n)
	}
	if o.changesHyperLogLog() && p.Level() >= LevelEviction {
		return p.prepareHyperLogLog(e, o, i, n)
	}
	if kind == KindMap {
		return p.prepareMapChange(e, o, i, n, deadline)
	}
	changed, count, code := p.mutateEntry(sp, &Entry{Key: o.Key, Kind: kind, Value: value}, e.exists, o.Mutations)
	if code == CodeTooLarge && p.prep.mutated > maxMutated && i > 0 && p.Level() >= LevelStrict {
		return code // the command is too large, not the hash
	}
	hash := kind == KindFields && p.changesHash(sp, o)
	outgrown := hash && (code == CodeTooLarge || code == OK && structure.Outgrown(changed, o.Limit))
	if outgrown {
		code = p.guarded(sp, KindMap, nil)
	} else if code == OK {
		code = p.checkChanged(sp, o.Key, kind, e.valueBefore(false), changed)
	}
	if code == OK && !e.exists {
		deadline, code = p.grant(sp, o.Lease)
	}
	switch {
	case code != OK:
		return code
	case !e.exists && p.refusesLease(sp, o.Key, o.Lease):
		return CodeInvalid
	case outgrown:
		return p.prepareMapChange(e, o, i, n, deadline)
	}
	e.entry.Deadline, e.inserted = deadline, e.inserted || !e.exists && p.Level() >= LevelSharedTables
	e.noteDefaults(nil, o.Mutations)
	e.write(kind, changed)
	p.prep.results[i].Count, p.prep.results[i].Version = count, unnumbered
	if o.Flags&FlagReturn != 0 {
		p.prep.results[i].Entries = p.prep.list(e.entry)
	}
	if p.prep.made[i] = n; (hash || o.Limit > 0 && p.Level() >= LevelStrict) && hasNoFields(kind, changed) {
		e.remove(Deleted)
	}
	return OK
}

// checkChanged reports whether a space takes the value that mutations have made of the fields before.
func (p *Partition) checkChanged(sp *entries, key []byte, kind Kind, before, value []byte) Code {
	code := checkValue(&sp.def, kind, len(value))
	if code == OK {
		code = p.guarded(sp, kind, value)
	}
	if code == OK && (!sp.def.routed(key, kind, value) || !p.withinLimits(sp, key, kind, before, value)) {
		code = CodeInvalid
	}
	return code
}

func (p *Partition) prepareRenew(sp *entries, o *Op, i int) Code {
	deadline, code := p.grant(sp, o.Lease)
	if code != OK {
		return code
	}
	e, n, code := p.touch(sp, o.Key)
	switch {
	case code != OK:
		return code
	case !e.exists:
		return CodeNotFound
	case o.Match != 0 && !e.is(o.Match):
		return CodeConflict
	case p.refusesLease(sp, o.Key, o.Lease):
		return CodeInvalid
	}
	if code := p.unmet(o, e.exists, &e.entry); code != OK {
		return code
	}
	e.renew(deadline)
	p.prep.results[i].Version = unnumbered
	p.prep.made[i] = n
	return OK
}

func (p *Partition) prepareRead(sp *entries, o *Op, i int) Code {
	if p.checksDelayed(o) {
		return p.prepareCheckDelayed(sp, o)
	}
	e, n, code := p.reach(sp, o.Key)
	if code != OK {
		return code
	}
	exists := e.exists && !e.hidden // a check sees what a read sees
	switch {
	case e.hidden && p.prep.preparing:
		return CodeClaimed // the claim may end before the transaction does
	case o.Code == OpCheck && o.Match == 0 && exists && !o.conditional(), o.Code == OpCheck && o.Match != 0 && (!exists || !e.is(o.Match)):
		return CodeConflict
	case o.Code == OpRead && !exists:
		return CodeNotFound
	case !exists && !o.conditional():
		return OK
	}
	if code := p.unmet(o, exists, &e.entry); code != OK {
		return code
	}
	p.prep.results[i].Version = e.version()
	p.prep.made[i] = n
	if o.Code == OpRead {
		p.prep.results[i].Entries = p.prep.list(e.entry)
	}
	return OK
}

func (p *Partition) prepareCheckValue(sp *entries, o *Op, i int) Code {
	e, n, code := p.reach(sp, o.Key)
	if code != OK {
		return code
	}
	if !e.exists || e.hidden || !p.passesCheck(o, &e.entry) {
		return CodeConflict
	}
	p.prep.results[i].Version = e.version()
	p.prep.made[i] = n
	return OK
}

// grant returns the deadline that a requested lease gets.
func (p *Partition) grant(sp *entries, lease time.Duration) (Time, Code) {
	return sp.def.leaseEnd(lease, p.clock)
}

// leaseEnd returns the deadline of a lease that is requested at now.
func (d *Definition) leaseEnd(lease time.Duration, now Time) (Time, Code) {
	if lease == 0 {
		lease = d.Lease
	}
	switch {
	case lease == Forever || lease == 0:
		return Never, OK
	case lease < 0:
		return 0, CodeInvalid
	}
	return now.Add(lease), OK
}

// install puts everything prepared in force, one change for each entry that
// differs from before and one for each claim.
func (p *Partition) install() {
	p.installEffects()
	p.installClaims()
	p.prep.fillVersions()
}

// installEffects is the part of install that changes entries.
func (p *Partition) installEffects() {
	p.readers.markInstall(len(p.prep.effects))
	defer p.readers.markInstall(len(p.prep.effects))
	left := 0
	for j := range p.prep.effects {
		x := &p.prep.effects[j]
		left += x.changes() + int(boolByte(p.logsEdit(x)))
		p.prep.apart = p.prep.apart && x.elementChanges() == 0
	}
	for j := range p.prep.effects {
		x := &p.prep.effects[j]
		if x.ends != 0 {
			p.claims.remove(x.ends)
		}
		switch {
		case !x.real():
		case x.entry.Kind.IsStructure() || x.existed && kindOf(x.old).IsStructure():
			left = p.installStructure(x, left)
		default:
			left--
			p.installEffect(x, left)
		}
		if x.claimed != 0 {
			left--
			p.hide(x, left)
		}
		if p.logsEdit(x) {
			left--
			p.logClaim(x, &p.prep.held[x.edit-1], left)
		}
	}
}

// installEffect makes an entry what the command has made of it. left is how many
// changes of the command follow.
func (p *Partition) installEffect(x *effect, left int) {
	p.seq++
	var ch Change // a literal would be made apart and copied
	ch.Seq, ch.Space, ch.Key, ch.Previous = p.seq, x.space.def.ID, x.entry.Key, x.before()
	ch.At, ch.More, ch.Apart, ch.Order, ch.Txn = p.clock, left, p.prep.apart, x.entry.Order, p.prep.txn
	if x.existed && (x.space.def.Shape == ShapeFields || p.stamped() && kindOf(x.old) == KindFields) {
		ch.Before = x.old.Value()
	}
	if source := &x.space.def.Source; source.Number != 0 && !x.byReader {
		ch.Extra = source.appendWriteBack(nil)
		if x.inserted && x.exists && !x.existed && p.Level() >= LevelTables {
			ch.Extra = order.AppendInsert(ch.Extra)
		}
		ch.Extra = x.appendDefaulted(ch.Extra, p.Level())
	}
	if x.cascaded && !x.exists {
		ch.Extra = order.AppendCascaded(ch.Extra, x.space.def.Source.appendWriteBack(nil))
	}
	if x.label != nil {
		ch.Extra = x.label.appendField(ch.Extra)
	}
	if p.stamped() {
		ch.Extra = p.appendMark(ch.Extra, x.place)
	}
	if !x.exists {
		ch.Op, ch.Cause, ch.Kind = Removed, x.cause, p.removedKind(x.space, x.old)
		p.readers.removing(p.seq)
		x.space.remove(x.old)
		p.removed(x.space, ch.Key)
		p.log.append(&ch)
		p.offerHeads(x.space)
		return
	}
	x.entry.Version = p.seq
	if x.space.def.Mode == Eventual {
		p.stampEffect(x)
		x.space.expired.forget(ch.Key)
	}
	switch {
	case !x.existed:
		ch.Op = Written
		x.entry.Order = x.space.nextOrder
		p.written(x.space, ch.Key)
	case x.recreated:
		ch.Op = Written
	case x.released:
		ch.Op = Released
	case x.entry.Kind.IsStructure() && !kindOf(x.old).IsStructure():
		ch.Op, ch.Cause = Updated, Replaced
	default:
		ch.Op = Updated
	}
	ch.Order, ch.Kind, ch.Value, ch.Deadline = x.entry.Order, x.entry.Kind, x.entry.Value, x.entry.Deadline
	ch.Attempts, ch.Stamp = x.entry.Attempts, x.entry.Stamp
	// The change comes first: put may write over the old record, which it tells of. Also the
	// processor then waits once for the memory of both.
	p.log.append(&ch)
	x.space.put(&x.entry, x.old, x.existed, &p.prep.standIn)
	if x.claimed == 0 {
		p.offer(x.space, x.entry.Order)
	}
}

// expire ends claims whose time is up and removes entries whose lease has ended,
// these in the order of space, deadline and order: at most limit of both.
func (p *Partition) expire(limit int) {
	limit = p.endClaims(limit)
	for _, sp := range p.active.expiring {
		if sp.def.Mode == Eventual {
			sp.expired.trim(&sp.def, p.clock)
		}
		for limit > 0 {
			d, number, ok := sp.leases.Min()
			if !ok || Time(d) > p.clock {
				break
			}
			r, found := sp.table.ByOrder(number)
			if !found {
				panic("space: a lease names an entry that is not there")
			}
			if p.expireEntry(sp, r); sp.def.Shape == ShapeAny {
				p.expiredEntries.Add(1)
			}
			limit--
		}
	}
}

func (p *Partition) expireEntry(sp *entries, r arena.Record) { p.removeEntry(sp, r, Expired) }

// removeEntry removes an entry that no client has asked to remove.
func (p *Partition) removeEntry(sp *entries, r arena.Record, cause Cause) {
	p.seq++
	ch := Change{
		Seq: p.seq, Op: Removed, Cause: cause, Kind: p.removedKind(sp, r), Space: sp.def.ID, Key: r.Key(),
		Previous: Seq(r.Version()), Order: r.Order(), At: p.clock,
	}
	if sp.def.Shape == ShapeFields {
		ch.Before = r.Value()
	}
	if p.stamped() {
		ch.Extra = p.appendMark(nil, order.Place{})
	}
	p.log.append(&ch)
	p.readers.removing(p.seq)
	p.removed(sp, ch.Key)
	if sp.def.Mode == Eventual && p.Level() >= LevelStrict {
		sp.expired.add(entryOf(r))
		sp.expired.trim(&sp.def, p.clock)
	}
	sp.remove(r)
	p.offerHeads(sp)
}
