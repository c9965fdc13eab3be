package space

import "github.com/spacegrid/spacegrid/grid/space/internal/cutmap"

// From LevelSnapshots on, two-phase commit has two additions.
//
// # Commit in the home partition
//
// An OpPrepare with FlagCommit validates its operations, records the outcome and installs the writes
// in one Apply (the last-agent optimization). The coordinator sends it after all other participants
// have prepared, so it is the moment at which the transaction holds all its locks. The home's keys
// are never locked across a log round, which is why the coordinator chooses the partition of the
// most contended key as the home. Without other participants there is no outcome to record.
//
// # Steps
//
// A client commits a batch of transactions that ran one after another as a single transaction. OpStep
// separates their writes. The batch is validated and locked as a whole, but installed step by step, so
// that watches and sinks see every write of a key, and not only the last one.

// stepWrite is one write or removal of a transaction with steps.
type stepWrite struct {
	preparedKey      // deadline is a duration, which applies if granted is set or the entry is new
	last        bool // of its step
}

// commitsAtOnce reports whether an OpPrepare is the commit in the home partition.
func (p *Partition) commitsAtOnce(o *Op) bool {
	return o.Flags&FlagCommit != 0 && p.Level() >= LevelSnapshots
}

// commitTxn applies an OpPrepare with FlagCommit. It returns OK, or why not and the operation that
// failed. CodeUnprepared means that the transaction was aborted before its commit arrived.
func (p *Partition) commitTxn(c *Command) (Code, int) {
	o := &c.Ops[0]
	others, ok := p.participantsOf(o)
	if c.Session == 0 || !ok {
		return CodeInvalid, 0
	}
	if p.decidesAcross(o) {
		p.dropSettled(o)
	}
	if len(others) > 0 {
		if code := p.mayCommit(o); code != OK {
			return code, 0
		}
	}
	p.prep.committing = true
	if _, failed := p.prepare(c); failed >= 0 {
		return p.prep.results[failed].Code, failed
	}
	steps, ok := p.stepsOf(c)
	if !ok {
		return CodeInvalid, 0
	}
	if len(others) > 0 {
		p.setOutcome(o.Txn, outcome{commit: true, open: true, until: Time(o.Target), participants: others})
		p.prep.txn = o.Txn
		p.readers.commits.Add(1)
		defer p.readers.commits.Add(1)
	}
	p.installCommit(steps)
	return OK, -1
}

// installCommit installs a validated commit, step by step if it has steps.
func (p *Partition) installCommit(steps []stepWrite) {
	if steps == nil {
		p.install()
	} else {
		p.prep.clearVersions()
		p.installSteps(steps)
	}
	p.keepSharedReplies()
}

// mayCommit returns OK if the home partition can record a commit for the transaction of o.
func (p *Partition) mayCommit(o *Op) Code {
	x, decided := cutmap.Get(&p.txns.outcomes, o.Txn)
	switch until := Time(o.Target); {
	case decided && x.commit:
		return CodeExists
	case o.Target == 0 || o.Target > 1<<62 || until > p.clock.Add(maxHorizon):
		return CodeInvalid
	case decided || until <= p.clock:
		return CodeUnprepared
	case cutmap.Len(&p.txns.outcomes) >= maxOutcomes:
		return CodeFull
	}
	return OK
}

// stepsOf returns the writes of a validated command, or nil if it has no OpStep. They alias the command.
// ok is false if a command with steps has operations other than checks, writes, takes and those on structures.
func (p *Partition) stepsOf(c *Command) (steps []stepWrite, ok bool) {
	if !p.prep.stepped {
		return nil, true
	}
	steps = make([]stepWrite, 0, len(c.Ops))
	endStep := func() {
		if n := len(steps); n > 0 {
			steps[n-1].last = true
		}
	}
	for i := range c.Ops {
		o := &c.Ops[i]
		k := preparedKey{space: o.Space, key: o.Key, write: true, label: o.Label}
		if p.stamped() {
			k.place = o.Place
		}
		if o.isSharedResponse() && p.Level() >= LevelSharedCalls || o.Code == OpCheckMatch && p.Level() >= LevelConstraints {
			continue
		}
		switch o.Code {
		case OpCheck, OpPrepare:
			continue
		case OpStep:
			endStep()
			continue
		case OpTake:
			if k.cause = Deleted; o.Flags&FlagReturn != 0 {
				k.cause = Taken
			}
		case OpWrite:
			k.exists, k.kind, k.value, k.granted = true, o.Kind, o.Value, o.Flags&FlagKeepLease == 0
		case OpStructure: // any kind of structure marks a value of requests
			k.exists, k.kind, k.value = true, KindList, encodeRequests(false, o.Value)
		case OpRenew:
			k.exists, k.kind, k.value, k.granted = true, KindList, encodeRequests(false), true
		default:
			return nil, false
		}
		if k.exists {
			if k.deadline, _ = p.grant(p.space(o.Space), o.Lease); k.deadline != Never {
				k.deadline -= p.clock
			}
		}
		if k.kind.IsStructure() && p.Level() < LevelStructures {
			return nil, false
		}
		steps = append(steps, stepWrite{preparedKey: k})
	}
	endStep()
	return steps, true
}

// installSteps installs validated writes, each step as if it were a command of its own. No lease ends
// in between, since the steps were validated together.
func (p *Partition) installSteps(steps []stepWrite) {
	p.prep.validated, p.prep.peeks = true, false
	p.prep.dropEffects()
	for i := range steps {
		k := &steps[i]
		if sp := p.space(k.space); sp != nil { // a dropped space takes its writes with it
			e, _, _ := p.reach(sp, k.key)
			e.label, e.place = k.label, k.place // a step is one transaction, which has one label for each key
			p.stageStep(e, k)
		}
		if k.last {
			p.installEffects()
			p.prep.dropEffects()
		}
	}
}

func (p *Partition) stageStep(e *effect, k *stepWrite) {
	switch deadline := p.after(k.deadline); {
	case !k.exists:
		e.remove(k.cause)
	case k.kind.IsStructure() && k.granted:
		e.renew(deadline)
	case k.kind.IsStructure():
		p.stageRequests(e, &k.preparedKey, deadline)
	default:
		if k.granted || !e.exists {
			e.entry.Deadline = deadline
		}
		e.write(k.kind, k.value)
	}
}
