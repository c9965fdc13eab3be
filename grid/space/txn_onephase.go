package space

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"
)

// From LevelOnePhase on, a transaction whose partitions are driven by one log commits in one phase. It is a
// single command with [Command.Parts], and has its identity in its first partition, the home. Every partition
// validates its operations, and then all of them install their writes, or none does. Nothing is locked.
//
// The home keeps the reply, so a retry is recognized even if the other partitions have moved away since. It also
// records the outcome of a commit, for a caller that gets no reply and asks later. A coordinator that has got the
// reply names the transaction in the Value of the OpPrepare of a later commit, which drops the record. So a
// transaction needs no second command.
//
// From LevelMethods on, the call of a handler commits in the same way, with FlagSettled in its OpPrepare. Its caller
// learns the outcome only by a retry, so the home records none. Its last operations are the response, and its further
// partitions are in ascending order.

const (
	// outcomeStays is how long after the deadline of its command the home keeps a commit that nobody has settled.
	outcomeStays = 10 * time.Minute
	// MaxSettled is the number of earlier transactions that a one-phase commit may settle.
	MaxSettled = 64
	// decidedFormat is the first byte of what AppendDecided writes. No client's command has it.
	decidedFormat = 2
)

// Part is the share of a further partition in a one-phase commit.
type Part struct {
	Partition PartitionID
	Start     int // the index of its first operation; it ends where the next part starts
}

// Part returns the command that one partition runs of a one-phase commit: 0 is the home, and i is c.Parts[i-1].
// Its operations alias those of c. For any other command, part 0 is all of it.
func (c *Command) Part(i int) Command {
	part := *c
	part.Parts = nil
	if i < len(c.Parts) {
		part.Ops = part.Ops[:c.Parts[i].Start]
	}
	if i > 0 {
		part.Ops = part.Ops[c.Parts[i-1].Start:]
	}
	return part
}

// PartsOf appends the Parts of an encoded command to dst, without decoding its operations.
//
// Deprecated: It is internal to the grid.
func PartsOf(dst []Part, command []byte) []Part {
	if len(command) < 2 || command[0] != commandFormat || command[1]&commandHasParts == 0 {
		return dst
	}
	d := decoder{b: command[2:]}
	return d.parts(dst)
}

func appendParts(dst []byte, parts []Part) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(parts)))
	for _, part := range parts {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(part.Partition)), uint64(part.Start))
	}
	return dst
}

func (d *decoder) parts(dst []Part) []Part {
	for range d.count(MaxPartitions-1, 2) {
		dst = append(dst, Part{Partition: PartitionID(min(d.uvarint(), MaxPartitions)), Start: int(min(d.uvarint(), MaxCommandBytes))})
	}
	return dst
}

// partsFit reports whether Parts divides the operations, so that Part may be called.
func (c *Command) partsFit() bool {
	last := 0
	for _, part := range c.Parts {
		if part.Start <= last || part.Start >= len(c.Ops) {
			return false
		}
		last = part.Start
	}
	return true
}

// validateParts is Validate for a one-phase commit. Limits other than those of size apply to each part.
func (c *Command) validateParts() error {
	if !c.partsFit() || c.Independent || c.Ops[0].Code != OpPrepare || c.Ops[0].Flags&FlagCommit == 0 {
		return malformedParts()
	}
	call := c.Ops[0].Flags&FlagSettled != 0
	if _, _, ok := decodeDecision(c.Ops[0].Value, c.Ops[0].decidesAcross()); !ok || !c.partsDiffer(call) {
		return malformedParts()
	}
	for i := 1; i < len(c.Ops); i++ {
		if o := &c.Ops[i]; o.Code != OpStep && !o.preparable(NewestLevel) && !o.isSharedResponse() && (!call || o.Code != OpRespond) {
			return malformedParts()
		}
	}
	for i := range len(c.Parts) + 1 {
		part := c.Part(i)
		if err := part.validateOps(); err != nil {
			return err
		}
	}
	return nil
}

func malformedParts() error {
	return &Error{Code: CodeInvalid, Detail: "a malformed commit in several partitions"}
}

// partsDiffer reports whether no partition has two of the Parts. Only a call may have more than MaxParticipants.
func (c *Command) partsDiffer(call bool) bool {
	for i := 1; i < len(c.Parts); i++ {
		id := c.Parts[i].Partition
		if call && id <= c.Parts[i-1].Partition || !call && slices.ContainsFunc(c.Parts[:i], func(x Part) bool { return x.Partition == id }) {
			return false
		}
	}
	return call || len(c.Parts) < MaxParticipants
}

// isCall reports whether a one-phase commit with this home is that of a handler call.
func (p *Partition) isCall(c *Command) bool {
	return c.Ops[0].Flags&FlagSettled != 0 && p.Level() >= LevelMethods
}

// AppendSettled appends at most [MaxSettled] transactions, as the OpPrepare of a one-phase commit carries them.
//
// Deprecated: It is internal to the grid.
func AppendSettled(dst []byte, settled []TxnID) []byte {
	for _, id := range settled {
		dst = appendTxnID(dst, id)
	}
	return dst
}

// Participant is one partition of a one-phase commit.
//
// Deprecated: It is internal to the grid.
type Participant struct {
	Partition *Partition // nil if it has moved to another log, which aborts the commit with CodeUnprepared at operation 0
	Now       Time       // the leader's time on its clock

	scratch *Scratch // used instead of the partition's own, unless it is nil; no other participant may have it
	steps   []stepWrite
	own     *prepared
}

// ApplyOnePhase is [Partition.Apply] for a validated command with Parts. to has its home, which must not be nil,
// and then a participant for each part. The reply has the results of all operations, and the Seq of the home.
// committed reports whether this call has installed the writes, which is false for a repeat.
//
// A reader that has seen one of the writes finds the other partitions marked until they have theirs: see
// [Observation].
//
// Deprecated: It is internal to the grid.
func ApplyOnePhase(c *Command, to []Participant) (reply []byte, committed bool) {
	for i := range to {
		if x := &to[i]; x.Partition != nil && x.scratch != nil {
			x.own, x.Partition.prep = x.Partition.prep, &x.scratch.prep
		}
	}
	home := to[0].Partition
	reply = home.openHome(to[0].Now, c)
	// A repeat is validated too, so that no partition's steps depend on another: see AppendDecided.
	failure := validateParticipants(c, to)
	if committed = reply == nil && failure.code == OK; committed {
		home.recordCommit(c)
		installParts(c.Ops[0].Txn, to)
	}
	if reply == nil {
		reply = home.answerParts(c, to, failure)
	}
	for i := range to {
		if p := to[i].Partition; p != nil {
			p.close()
			p.prep = cmp.Or(to[i].own, p.prep)
		}
	}
	return reply, committed
}

// partFailure is why a part cannot commit. The zero value means that it can.
type partFailure struct {
	code Code
	op   int
	why  []Entry // of an exceeded limit
	// missing says that the leader must load entries, and propose the command again.
	missing bool
}

// stale reports whether the part has failed because of what others have written since its reads.
func (f *partFailure) stale() bool {
	return f.code == CodeConflict || f.code == CodeLocked || f.code == CodeTrimmed
}

// validateParticipants opens the partitions other than the home, validates all, and returns the first failure. In a
// call a stale read goes first, because a write that is refused must not hide that the handler has to run again.
func validateParticipants(c *Command, to []Participant) (first partFailure) {
	call := to[0].Partition.isCall(c)
	if home := to[0].Partition; home.decidesAcross(&c.Ops[0]) {
		first.code = home.mayCommit(&c.Ops[0])
	} else if !call {
		first.code = home.mayCommit(&Op{Txn: c.Ops[0].Txn, Target: uint64(c.Deadline)})
	}
	// All are opened first, so that a count check sees the leases and claims that have ended in any of them.
	for _, x := range to[1:] {
		if x.Partition != nil {
			x.Partition.open(x.Now, c)
		}
	}
	start, returned := 0, 0
	for i := range to {
		part, failure := c.Part(i), partFailure{code: CodeUnprepared}
		if p := to[i].Partition; p != nil {
			failure = to[i].validate(&part)
			failure.op += start
			returned += p.prep.returned
		}
		if first.code == OK {
			first = failure
		} else if call && !first.stale() && !first.missing && (failure.stale() || failure.missing || failure.code == CodeUnprepared) {
			first = failure
		}
		start += len(part.Ops)
	}
	if first.code == OK && returned > maxReplyBytes {
		return partFailure{code: CodeUnprepared} // two-phase commit has a reply for each partition
	}
	return first
}

// open begins a command that is known to be no repeat.
func (p *Partition) open(now Time, c *Command) {
	p.begin(now)
	p.setCommit(c)
	p.busy.Add(1)
	p.catchUp()
}

// openHome is open for the home. It returns the reply to a repeat, or to an identity that is refused.
func (p *Partition) openHome(now Time, c *Command) (reply []byte) {
	p.begin(now)
	p.setCommit(c)
	if reply = p.identify(c); reply == nil {
		p.dropSettled(&c.Ops[0])
	}
	p.busy.Add(1)
	p.catchUp()
	return reply
}

// close ends what open has begun.
func (p *Partition) close() {
	p.prep.reset()
	p.serve()
	p.log.publish()
	p.busy.Add(1)
}

// validate prepares the operations of a part.
func (x *Participant) validate(part *Command) partFailure {
	p := x.Partition
	if p.unknown(part) || p.missesRows(part) {
		return partFailure{code: CodeArchived, missing: true}
	}
	p.prep.committing = true
	if _, failed := p.prepare(part); failed >= 0 {
		return partFailure{code: p.prep.results[failed].Code, op: failed, why: p.prep.explanation(failed)}
	}
	var ok bool
	if x.steps, ok = p.stepsOf(part); !ok {
		return partFailure{code: CodeInvalid}
	}
	return partFailure{}
}

func (p *Partition) recordCommit(c *Command) {
	switch o := &c.Ops[0]; {
	case p.decidesAcross(o):
		participants, _ := p.participantsOf(o)
		p.setOutcome(o.Txn, outcome{commit: true, open: true, until: Time(o.Target), participants: participants})
	case !p.isCall(c):
		p.setOutcome(o.Txn, outcome{commit: true, until: c.Deadline.Add(outcomeStays)})
	}
}

// installParts installs validated parts. Readers take no lock, so every partition is marked before the first
// write is visible, and until the last one is.
func installParts(txn TxnID, to []Participant) {
	for i := range to {
		if p := to[i].Partition; slices.ContainsFunc(p.prep.effects, func(x effect) bool { return x.dirty }) {
			p.readers.beginOnePhase()
		}
	}
	for i := range to {
		p := to[i].Partition
		p.prep.txn = txn
		p.installCommit(to[i].steps)
	}
	for i := range to {
		to[i].Partition.readers.endOnePhase()
	}
}

// answerParts encodes the reply to a one-phase commit, and keeps it for repeats.
func (p *Partition) answerParts(c *Command, to []Participant, failure partFailure) []byte {
	reply := p.reply(OK)
	if p.isCall(c) {
		reply.Seq = 0 // tells the caller's views that the writes may lie in any partition
	}
	switch {
	case failure.missing:
		return p.refuse(CodeArchived)
	case failure.code == OK:
		for _, x := range to[1:] {
			p.prep.results = append(p.prep.results, x.Partition.prep.results...)
		}
	default:
		reply.Code, reply.Failed = CodeAborted, failure.op
		p.prep.abort(len(c.Ops), failure.op, failure.code)
		p.prep.results[failure.op].Entries = failure.why
	}
	reply.Results = p.prep.results
	p.prep.reply = reply.Append(p.prep.reply[:0])
	return p.sessions.keep(c, reply.Code, p.prep.reply)
}

// Flags of a decided part.
const (
	decidedHome      = 1 << 0
	decidedCommitted = 1 << 1
)

// AppendDecided appends part i of a one-phase commit together with what [ApplyOnePhase] has returned for it. A copy
// of that partition cannot validate the other parts. It passes these bytes to [Partition.ApplyBytes] instead, and
// arrives at the same state.
//
// Deprecated: It is internal to the grid.
func AppendDecided(dst []byte, c *Command, i int, reply []byte, committed bool) []byte {
	if i > 0 {
		reply = nil // only the home keeps it
	}
	part := c.Part(i)
	dst = append(dst, decidedFormat, boolByte(i == 0)*decidedHome|boolByte(committed)*decidedCommitted)
	return part.Append(appendBytes(appendTxnID(dst, c.Ops[0].Txn), reply))
}

// applyDecided repeats what ApplyOnePhase has done to one partition, and returns the reply if that is the home.
func (p *Partition) applyDecided(now Time, b []byte) (reply []byte, err error) {
	d, c := decoder{b: b[1:]}, &p.prep.command
	flags, txn, reply := d.u8(), d.txnID(), d.bytes()
	home := flags&decidedHome != 0
	if d.failed || decodeCommand(c, d.b, true) != nil || len(c.Ops) == 0 || c.Session == 0 || home && len(reply) == 0 {
		return nil, &CorruptError{What: "part of a transaction"}
	}
	keeps := false
	if home {
		keeps = p.openHome(now, c) == nil && Code(reply[0]) != CodeArchived
	} else {
		p.open(now, c)
	}
	x := []Participant{{Partition: p}}
	if x[0].validate(c).code == OK && flags&decidedCommitted != 0 {
		if home {
			p.recordCommit(c)
		}
		installParts(txn, x)
	}
	if keeps {
		p.sessions.keep(c, Code(reply[0]), reply)
	}
	p.close()
	return reply, nil
}
