package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Isolation is what a request promises about its steps.
type Isolation uint8

// The kinds of isolation.
const (
	// Atomic steps are one transaction: they take effect together and in order, or not at all.
	Atomic Isolation = iota
	// Pipelined steps are commands of their own. Those of one partition take effect in order.
	Pipelined
	// Unordered steps are commands of their own without an order, like the reads of MGET below level 9.
	Unordered
)

// Step is one read or append of a request, with what the client was told about it. An element
// is appended once in a history. A read shows the request's own earlier appends.
type Step struct {
	ListOp
	// Partition is equal for keys that are known to share a partition. Keys with different
	// values may share one too.
	Partition string
	Outcome   Outcome
	// Length is the length of the list that an append was answered with, 0 if there was none.
	Length int
	// Queue says that the key is a queue. An append is then a push, and a read is a pop of one
	// element or of none.
	Queue bool
}

// Request is what a client sent at once: a command, a pipeline or a transaction.
type Request struct {
	Line         int    // unique and not 0
	Kind         string // names the request in complaints
	Isolation    Isolation
	Steps        []Step
	Call, Return int64
	// Refusal says that application code aborted an atomic request and reported what it had
	// read: its reads are done and its appends are refused.
	Refusal bool
}

// AtomicityVerdict counts what a history of requests shows. The counts that it adds to those of
// lists should be zero.
type AtomicityVerdict struct {
	ListVerdict

	Partial       int // transactions that were answered in part, and transactions that saw a part of another
	MissedWrites  int // reads that miss an earlier append of their own request
	Reordered     int // appends that took effect before an earlier step of their request on the same key
	FalseRefusals int // refusals that saw a part of a transaction
	Misplaced     int // appends that are not at the position that their answer gave
}

// OK reports whether the history keeps the promises; it does not speak of what is unread.
func (v *AtomicityVerdict) OK() bool {
	return v.ListVerdict.OK() && v.Partial+v.MissedWrites+v.Reordered+v.FalseRefusals+v.Misplaced == 0
}

// Atomicity checks a list-append history in which transactions, pipelines and plain commands
// share keys. It looks for the anomalies that have a count of their own first, and if there
// are none, for cycles as [Lists] does. Transactions, refusals, plain appends, plain reads and
// pops must be strictly serializable over all partitions: once an answer has shown a part of a
// transaction, every later read shows the rest. Members up to 0.5.0 do not keep that promise.
//
// The commands of a pipeline keep their order within a partition and have none across
// partitions. A step with an unknown outcome may take effect at any time after its call, or
// never; what it read is ignored.
func Atomicity(requests []Request) AtomicityVerdict {
	requests, poppedTwice := translateQueues(requests)
	a := atomicityCheck{requests: requests, byLine: map[int]*Request{}, partition: map[string]string{}}
	var txns []ListTxn
	for i := range requests {
		r := &requests[i]
		a.byLine[r.Line] = r
		for _, s := range r.Steps {
			a.partition[s.Key] = s.Partition
		}
		txns = r.appendTxns(txns)
	}
	a.lists = newLists(txns)
	a.lists.longest()
	a.lists.check()
	a.v.ListVerdict = a.lists.v
	for _, element := range poppedTwice {
		a.found(&a.v.Duplicated, fmt.Sprintf("element %d was popped twice", element))
	}
	for i := range requests {
		r := &requests[i]
		a.checkOutcomes(r)
		a.checkOwnOrder(r)
		a.checkLengths(r)
		a.checkFracturedRead(r)
	}
	if a.v.OK() {
		a.checkCycles()
	}
	a.v.Complaints = slices.Concat(a.said, a.lists.said[:min(len(a.lists.said), maxComplaints-len(a.said))])
	return a.v
}

// pipelineSequence names the commands of one pipeline in one partition.
type pipelineSequence struct {
	line      int
	partition string
}

// appendTxns appends the transactions that a request consists of. Refused steps are left out, so
// that an element of one is a phantom wherever it shows.
func (r *Request) appendTxns(txns []ListTxn) []ListTxn {
	whole := ListTxn{Line: r.Line, Call: r.Call, Return: r.Return, Outcome: Done}
	for _, s := range r.Steps {
		switch {
		case s.Outcome == Refused:
		case r.Isolation == Atomic:
			whole.Ops = append(whole.Ops, s.ListOp)
			if s.Outcome == Unknown {
				whole.Outcome = Unknown
			}
		default:
			t := ListTxn{Line: r.Line, Ops: []ListOp{s.ListOp}, Call: r.Call, Return: r.Return, Outcome: s.Outcome}
			if r.Isolation == Pipelined {
				t.sequence = pipelineSequence{r.Line, s.Partition}
			}
			txns = append(txns, t)
		}
	}
	if len(whole.Ops) > 0 {
		txns = append(txns, whole)
	}
	return txns
}

// complaintsPerAnomaly keeps a frequent anomaly from crowding the others out of the complaints.
const complaintsPerAnomaly = 3

// atomicityCheck is a history of requests while it is judged.
type atomicityCheck struct {
	requests  []Request
	byLine    map[int]*Request
	partition map[string]string // of each key
	lists     *lists            // of all requests
	v         AtomicityVerdict
	said      complaints
}

// found counts an anomaly, and describes it with the requests that show it.
func (a *atomicityCheck) found(count *int, what string, requests ...*Request) {
	if *count++; *count > complaintsPerAnomaly {
		return
	}
	var b strings.Builder
	for _, r := range requests {
		fmt.Fprintf(&b, "\n\tline %d, %s, from %d to %d:", r.Line, r.Kind, r.Call, r.Return)
		for i := range r.Steps {
			b.WriteString(" " + a.describe(&r.Steps[i]) + ";")
		}
	}
	a.said.addf("%s%s", what, b.String())
}

// describe gives a step in positions, which can be compared without knowing the lists.
func (a *atomicityCheck) describe(s *Step) string {
	switch at, read := a.lists.place[s.Element]; {
	case s.Append && read:
		return fmt.Sprintf("append %d to %s (%s, position %d)", s.Element, s.Key, s.Outcome, at+1)
	case s.Append:
		return fmt.Sprintf("append %d to %s (%s, never read)", s.Element, s.Key, s.Outcome)
	case s.Outcome == Done:
		return fmt.Sprintf("read %s (length %d)", s.Key, len(s.Read))
	}
	return fmt.Sprintf("read %s (%s)", s.Key, s.Outcome)
}

// checkOutcomes demands one outcome for all steps of a transaction. No step on a list can fail
// on its own merits, as INCR of a text can in a MULTI.
func (a *atomicityCheck) checkOutcomes(r *Request) {
	differs := func(s Step) bool { return s.Outcome != r.Steps[0].Outcome }
	if r.Isolation == Atomic && !r.Refusal && slices.ContainsFunc(r.Steps, differs) {
		a.found(&a.v.Partial, "a transaction was applied in part", r)
	}
}

// checkOwnOrder compares every two steps of a request that are on the same key.
func (a *atomicityCheck) checkOwnOrder(r *Request) {
	if r.Isolation == Unordered {
		return
	}
	for i, first := range r.Steps {
		for _, then := range r.Steps[i+1:] {
			if first.Outcome != Done || then.Outcome == Refused || then.Key != first.Key {
				continue
			}
			switch {
			case first.Append && !then.Append && then.Outcome == Done && !slices.Contains(then.Read, first.Element):
				a.found(&a.v.MissedWrites, "a request missed its own write", r)
			case !first.Append && then.Append && slices.Contains(first.Read, then.Element):
				a.found(&a.v.Reordered, "a read saw a later write of its own request", r)
			case first.Append && then.Append && a.precedes(then.Element, first.Element):
				a.found(&a.v.Reordered, "writes of one request to one key were reordered", r)
			}
		}
	}
}

// precedes reports whether two elements of a list were read, x before y.
func (a *atomicityCheck) precedes(x, y int64) bool {
	i, readX := a.lists.place[x]
	j, readY := a.lists.place[y]
	return readX && readY && i < j
}

// checkLengths compares the answers of appends with the positions of their elements.
func (a *atomicityCheck) checkLengths(r *Request) {
	for _, s := range r.Steps {
		if at, read := a.lists.place[s.Element]; read && s.Append && s.Outcome == Done && s.Length != 0 && s.Length != at+1 {
			a.found(&a.v.Misplaced, fmt.Sprintf("the append of %d was answered with the length %d", s.Element, s.Length), r)
		}
	}
}

// checkFracturedRead looks for a transaction of which an atomic request saw one element and
// missed another. The graphs would show it as a cycle of two; here it gets its name. It is
// also how the final reads find a transaction of unknown outcome that was applied in part.
func (a *atomicityCheck) checkFracturedRead(r *Request) {
	if r.Isolation != Atomic {
		return
	}
	for _, s := range r.Steps {
		if s.Outcome != Done {
			continue
		}
		for _, element := range s.Read {
			n, known := a.lists.writer[element]
			if !known || a.lists.txns[n].Line == r.Line || !r.misses(&a.lists.txns[n]) {
				continue
			}
			if writer := a.byLine[a.lists.txns[n].Line]; r.Refusal {
				a.found(&a.v.FalseRefusals, "a refusal rests on a state that never existed: it saw a part of a transaction", r, writer)
			} else {
				a.found(&a.v.Partial, "a transaction saw a part of another", r, writer)
			}
			return
		}
	}
}

// misses reports whether a request read a list without an element that t appends to it.
func (r *Request) misses(t *ListTxn) bool {
	for _, op := range t.Ops {
		for _, s := range r.Steps {
			if op.Append && !s.Append && s.Outcome == Done && s.Key == op.Key && !slices.Contains(s.Read, op.Element) {
				return true
			}
		}
	}
	return false
}

// checkCycles searches the graph over all partitions. It first searches that of each partition,
// because a cycle there says more about its cause.
func (a *atomicityCheck) checkCycles() {
	local := map[string][]ListTxn{}
	for _, t := range a.lists.txns {
		parts := map[string][]ListOp{}
		for _, op := range t.Ops {
			p := a.partition[op.Key]
			parts[p] = append(parts[p], op)
		}
		for p, ops := range parts {
			t.Ops = ops
			local[p] = append(local[p], t)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(local)) {
		a.checkGraph("in partition "+p, local[p])
	}
	if a.v.Cycles == 0 {
		a.checkGraph("over all partitions", a.lists.txns)
	}
}

// checkGraph looks for a cycle among txns, which include every writer of the lists they use.
func (a *atomicityCheck) checkGraph(where string, txns []ListTxn) {
	l := newLists(txns)
	l.place = a.lists.place
	for _, t := range txns {
		for _, op := range t.Ops {
			l.order[op.Key] = a.lists.order[op.Key]
		}
	}
	cycle := Cycle(l.dependencies())
	if cycle == nil {
		return
	}
	requests := make([]*Request, 0, len(cycle))
	for _, n := range slices.Backward(cycle[1:]) {
		requests = append(requests, a.byLine[txns[n].Line])
	}
	a.found(&a.v.Cycles, "there is no serial order "+where+": each request precedes the next, and the last the first", requests...)
}
