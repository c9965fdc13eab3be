package space

// From LevelJobs on, a transaction can move or remove a delayed entry.
//
//   - An OpCheck whose Target is JobDelayed validates what the transaction has learned about hidden entries.
//   - OpWake shows the entry to the write or take behind it, and may be prepared.
//   - OpDelay hides it again.
//
// A delay does not end while a prepared transaction has locked its entry. An entry that a worker holds is never
// locked in this way, because its holder may remove it at any time.

// OpDelay hides the entry under Key for Lease, as a claim and an uncounted nack with that delay would. From LevelJobs on.
const OpDelay OpCode = 36

// FindJob returns the entry in memory under a key, hidden or not, and its state. A delayed entry is as [Partition.Jobs]
// shows it. Only the goroutine that applies may call it. Applications do not need it.
func (p *Partition) FindJob(id ID, key []byte) (e Entry, state JobState, found bool) {
	if sp := p.space(id); sp != nil {
		for state := range JobDelayed + 1 {
			if e, ok := p.jobByKey(sp, key, state); ok {
				return e, state, true
			}
		}
	}
	return Entry{}, JobReady, false
}

// CountHidden returns the number of entries of a space that are claimed or delayed, which Count leaves out. Any goroutine
// may call it. Applications do not need it.
func (p *Partition) CountHidden(id ID) int {
	if sp := p.space(id); sp != nil {
		return int(sp.hidden.count.Load())
	}
	return 0
}

// checksDelayed reports whether an operation is a check that sees hidden entries.
func (p *Partition) checksDelayed(o *Op) bool {
	return o.Code == OpCheck && o.Target == uint64(JobDelayed) && p.Level() >= LevelJobs
}

// checkDelayed returns OK if the stored entry under the key of o is delayed and has the version o.Match or, if that is 0,
// if there is no entry in any state.
func (p *Partition) checkDelayed(o *Op) Code {
	e, state, found := p.FindJob(o.Space, o.Key)
	if e.Version != o.Match || found && state != JobDelayed {
		return CodeConflict
	}
	return OK
}

// prepareCheckDelayed is checkDelayed in a command, which must not have changed the entry before.
func (p *Partition) prepareCheckDelayed(sp *entries, o *Op) Code {
	e, _, code := p.reach(sp, o.Key)
	switch {
	case code != OK:
		return code
	case o.conditional():
		return CodeInvalid
	case e.dirty || e.claimed != 0 || e.edit != 0:
		return CodeConflict
	}
	return p.checkDelayed(o)
}

func (p *Partition) prepareDelay(sp *entries, o *Op) Code {
	if p.Level() < LevelJobs || o.Lease <= 0 || o.Lease > MaxClaimLease {
		return CodeInvalid
	}
	e, _, code := p.touch(sp, o.Key)
	switch {
	case code != OK:
		return code
	case !e.exists:
		return CodeNotFound
	case e.entry.Kind.IsStructure():
		return CodeWrongKind
	}
	if code := p.guarded(sp, e.entry.Kind, e.entry.Value); code != OK {
		return code
	}
	if !p.delay(e, p.clock.Add(o.Lease)) {
		return CodeFull
	}
	e.write(e.entry.Kind, e.entry.Value) // a prepared transaction keeps only what it writes
	return OK
}

// delay makes an effect end in a delay, and reports whether the table of claims has room for it.
func (p *Partition) delay(e *effect, until Time) bool {
	if e.ends == 0 {
		if p.claimsLeft() == 0 {
			return false
		}
		p.prep.delays++
	}
	e.hidden, e.claimed, e.delayed = true, until, true
	return true
}

// preparedJob is what a prepared transaction keeps of an entry that it wakes or delays, beside the value.
type preparedJob struct {
	woken    bool // otherwise its claim, if it has one, is acknowledged
	attempts int
	until    Time // the end of the new delay, or 0
}

// stageJob completes the effect of such an entry. A commit cannot be refused, so the entry stays visible if the table
// of claims has filled up since the transaction was prepared.
func (p *Partition) stageJob(e *effect, job *preparedJob) {
	e.entry.Attempts, e.released = job.attempts, job.woken && e.ends != 0
	if job.until != 0 {
		p.delay(e, job.until)
	}
}
