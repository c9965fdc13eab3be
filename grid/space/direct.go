package space

import "bytes"

// Direct carries out operations on a partition of which there is one replica and no log:
// nobody repeats them and nothing replays them, so that they need neither an identity nor an
// encoded answer. It does what Apply does with an independent command of these operations,
// and reports whether it did: if not, nothing has changed but what has ended by now, and they
// have to go the ordinary way. That is so if one of them waits, claims or searches, is for a
// space that is not known here, has an archive or is not partitioned, meets the lock of a transaction, or finds a budget
// of the command used up (see Command.Isolated).
//
// results has a place for each operation, and so many are at most MaxOps. Entries in them are
// the caller's to read for as long as it likes, as those that Get returns are. What Apply asks
// of its callers holds here too: one at a time.
func (p *Partition) Direct(now Time, ops []Op, results []Result) bool {
	return p.takesDirectly(ops) && p.direct(now, &Command{Independent: true, Isolated: len(ops) > 1 || len(p.txns.locks) > 0, Ops: ops}, results)
}

// takesDirectly reports whether Direct may try the operations.
func (p *Partition) takesDirectly(ops []Op) bool {
	if p.absent.total != 0 {
		return false
	}
	for i := range ops {
		// What is not valid is refused with its reason where everybody's commands are.
		if sp := p.space(ops[i].Space); sp == nil || sp.archives() || sp.def.Mode != Partitioned || sp.def.Source.ReadOnly || sp.def.Source.OnMiss || !ops[i].direct() || ops[i].validate(p.predicates.decode, p.prep.requests.Decode) != nil {
			return false
		}
		if ops[i].Code == OpStructure && p.Level() < LevelStructures || p.space(ops[i].Space).def.needsTransaction(&ops[i]) {
			return false
		}
	}
	return true
}

func (p *Partition) direct(now Time, c *Command, results []Result) bool {
	p.begin(now)
	p.busy.Add(1)
	p.catchUp()
	done := p.writePlainly(c, results) || p.directly(c, results)
	p.serve()
	p.log.publish()
	p.busy.Add(1)
	return done
}

// DirectWith is [Partition.Direct] in the caller's scratch, of which it keeps nothing.
func (p *Partition) DirectWith(s *Scratch, now Time, ops []Op, results []Result) bool {
	own := p.prep
	p.prep = &s.prep
	done := p.Direct(now, ops, results)
	p.prep = own
	return done
}

// DirectLogged is [Partition.DirectWith] for a partition whose log is written afterwards. Right
// before the operations take effect, log is told the command that does the same to a partition that
// applies it at now; those bytes are not its to keep. If log returns false, or is not called, nothing at
// all has changed, and DirectLogged returns false. It takes no operation while a transaction
// over several partitions holds anything here, or an entry may be about to be reserved for a waiter.
//
// From LevelAtomic on the command is Isolated. If that aborts it, it is in the log all the same:
// DirectLogged returns true, and every result is CodeAborted.
func (p *Partition) DirectLogged(s *Scratch, now Time, ops []Op, results []Result, log func(command []byte) bool) bool {
	if len(ops) == 0 || len(ops) > MaxOps || len(p.txns.locks) > 0 || p.txns.guards > 0 || p.mayLockBy(now) {
		return false
	}
	defer s.forget()
	isolated := len(ops) > 1 && p.Level() >= LevelAtomic
	s.encoded = (&Command{Independent: true, Isolated: isolated, Ops: ops}).Append(s.encoded[:0])
	// What is carried out is what a start would read.
	c := &s.decoded
	if DecodeCommand(c, s.encoded) != nil || !p.takesDirectly(c.Ops) || !log(s.encoded) {
		return false
	}
	own := p.prep
	p.prep = &s.prep
	if !p.direct(now, c, results) {
		if !isolated {
			panic("space: an operation has met a lock or the archive where there is none")
		}
		for i := range ops {
			results[i] = Result{Code: CodeAborted}
		}
	}
	p.prep = own
	return true
}

// maxScratchBytes bounds the command whose memory a scratch keeps.
const maxScratchBytes = 64 << 10

func (s *Scratch) forget() {
	if cap(s.encoded) > maxScratchBytes {
		s.encoded, s.decoded = nil, Command{}
	}
}

func (p *Partition) directly(c *Command, results []Result) bool {
	defer p.prep.reset()
	if code, _ := p.prepare(c); code != OK {
		return false
	}
	for i := range p.prep.results {
		r := &p.prep.results[i]
		if r.Code == CodeLocked || r.Code == CodeArchived {
			return false
		}
		for j := range r.Entries {
			// What the command itself has made lies in its operations or in the scratch.
			if e := &r.Entries[j]; e.Version == unnumbered {
				e.Key, e.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
			}
		}
	}
	p.prep.apart = c.apart()
	p.install()
	copy(results, p.prep.results)
	return true
}

// direct reports whether Direct takes the operation.
func (o *Op) direct() bool {
	switch o.Code {
	case OpWrite, OpTake, OpChange, OpRenew, OpCheck, OpRead, OpStructure:
		return o.Wait == 0
	default:
		return false
	}
}
