package space

import (
	"encoding/binary"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// From LevelSharedCalls on, several calls of handlers may share one commit, whose own identity is that of their coordinator.
// The commit has an OpRespond for each call, in the call's partition and with its identity. That operation fails if the
// identity is answered or closed, so the commit installs nothing. Otherwise the commit records the call's reply, which a
// retry then finds as if the call had been a command of its own.
//
// Such an operation cannot be prepared: it stands in the command that decides the transaction. Txn has the call's session and
// sequence number, Target its deadline, and Home the home of the transaction. Value has the call's history, the distance of
// its Acked from its sequence number, and the response.

// sharedAttempt is the attempt of a call in a shared commit. It follows the call's own commands, and loses to the
// FinalAttempt with which a retry closes the identity.
const sharedAttempt = FinalAttempt - 1

// sharedReply is the validated reply of one call.
type sharedReply struct {
	call     Command // only its identity
	op       *Op
	response []byte
	// end is the first sequence number without a place in the call's session, before the commit, and places is the number
	// of places that this reply and the earlier ones of the session add.
	end, places uint64
}

// sharedReplies are the replies that a commit is about to record.
type sharedReplies struct {
	list []sharedReply
	// places and sessions are upper bounds on what they add to the table of replies.
	places   uint64
	sessions int
}

func (s *sharedReplies) reset() {
	clear(s.list)
	*s = sharedReplies{list: s.list[:0]}
}

// sharedResponse returns the operation with which a shared commit answers a call. call has its identity, and respond is
// the OpRespond that the call's own command would end with. The caller sets Home.
func sharedResponse(call *Command, respond *Op) Op {
	value := append(make([]byte, 0, len(call.History)+binary.MaxVarintLen64+len(respond.Value)), call.History[:]...)
	value = append(binary.AppendUvarint(value, call.Sequence-call.Acked), respond.Value...)
	return Op{Code: OpRespond, Txn: TxnID{Session: call.Session, Number: call.Sequence}, Target: uint64(call.Deadline), Match: respond.Match, Value: value}
}

// isSharedResponse reports whether sharedResponse has made an operation.
func (o *Op) isSharedResponse() bool { return o.Code == OpRespond && o.Txn != TxnID{} }

func decodeSharedResponse(o *Op) (r sharedReply, ok bool) {
	r = sharedReply{op: o, call: Command{Session: o.Txn.Session, Sequence: o.Txn.Number, Deadline: Time(o.Target), Attempt: sharedAttempt}}
	d := decoder{b: o.Value[copy(r.call.History[:], o.Value):]}
	unacked := d.uvarint()
	r.call.Acked, r.response = r.call.Sequence-unacked, d.b
	return r, !d.failed && r.call.Session != 0 && r.call.Sequence != 0 && unacked <= r.call.Sequence
}

// prepareSharedReply validates the identity of a call in the commit c. CodeForgotten means that the call must not take
// effect here, and CodeFull that the table of replies is full until earlier ones expire.
func (p *Partition) prepareSharedReply(c *Command, o *Op) Code {
	r, ok := decodeSharedResponse(o)
	// The home also records the reply of c itself, whose place a call of the same session must leave alone.
	displaces := c.Ops[0].Code == OpPrepare && r.call.Session == c.Session && (r.call.Sequence == c.Sequence || r.call.Acked > c.Sequence)
	if !ok || !p.prep.committing || displaces {
		return CodeInvalid
	}
	switch kept, code := p.sessions.lookup(&r.call, p.clock); {
	case r.call.History != p.history, kept != nil, code != OK && code != CodeBusy:
		return CodeForgotten
	case code == CodeBusy:
		return CodeFull
	}
	return p.prep.shared.add(&p.sessions, r)
}

// add appends a reply, unless its call is there already. lookup checks the limits of the table for one command, so add
// checks them for all replies together. It leaves room for that of the commit.
func (s *sharedReplies) add(t *sessions, r sharedReply) Code {
	r.end = r.call.Acked
	stored, before := t.of(r.call.Session), (*sharedReply)(nil)
	for i := range s.list {
		if x := &s.list[i]; x.op.Txn == r.op.Txn {
			return CodeForgotten
		} else if x.call.Session == r.call.Session {
			before = x
		}
	}
	switch {
	case before != nil:
		r.end, r.places = before.end, before.places
		s.places -= before.places
	case stored != nil:
		r.end = max(r.end, stored.base+uint64(len(stored.window)))
	default:
		s.sessions++
	}
	if r.call.Sequence >= r.end {
		r.places = max(r.places, r.call.Sequence-r.end+1)
	}
	s.places += r.places
	if uint64(t.places)+s.places > maxAnswers-maxWindow || cutmap.Len(&t.byID)+s.sessions >= maxSessions {
		return CodeFull
	}
	s.list = append(s.list, r)
	return OK
}

// keepSharedReplies records the replies of an installed commit. Two results precede the response. The first has the home of
// the transaction as Count-1, for a retry that has to finish its participants.
func (p *Partition) keepSharedReplies() {
	for i := range p.prep.shared.list {
		r := &p.prep.shared.list[i]
		p.sessions.dropAcked(&r.call)
		if s := p.sessions.of(r.call.Session); s != nil && r.call.Sequence < s.base {
			continue // a later call of the session says that nobody waits for this one
		}
		reply := p.reply(OK)
		reply.Seq = 0 // as in answerParts
		reply.Results = []Result{{Count: int(r.op.Home) + 1}, {Count: 1}, {Version: r.op.Match &^ unnumbered, Entries: []Entry{{Value: r.response}}}}
		p.prep.reply = reply.Append(p.prep.reply[:0])
		p.sessions.keep(&r.call, OK, p.prep.reply)
	}
}
