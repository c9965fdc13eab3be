package resp

import (
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// Admission control. The commands that a connection has sent together pass the member's gate together. If they are
// refused, those that use keys get an error and the others run, so that a connection keeps its state: a refused WATCH
// or SELECT would change what later commands do.

const (
	textOverloaded = "TRYAGAIN The member is overloaded. The command had no effect: retry in a second."
	textOverQuota  = "TRYAGAIN The client is over its quota. The command had no effect: retry in a second."
	textQuotaConns = "ERR max number of clients reached: the quota allows no further connection"

	// A connection that has sent bulkCommands at once, or more than one read takes, is a bulk load for bulkTime. TCP
	// slows it down, so it is never refused.
	bulkCommands = 32
	bulkTime     = 5 * time.Second
	// pollInterval is the least time between two searches for clients that have given up.
	pollInterval = 100 * time.Millisecond
)

// admissionState is a connection's part in admission control.
type admissionState struct {
	ticket admission.Ticket
	// refusal is the reply to the refusable commands of the current batch, or empty if it was admitted.
	refusal   string
	bulkUntil time.Duration // in the port's uptime
	// client is the name under which the gate counts the connection, until disconnect is called. user is the user
	// that it was derived from.
	client, user string
	disconnect   func()
}

// refusable reports whether admission control applies to a command. It does not to those about the connection or the
// member, and to those that end or extend work that others wait for.
func (s *Spec) refusable() bool {
	switch s.Name {
	case "space.ack", "space.nack", "space.extend", "space.renew", "space.unlock", "xack", "watch":
		return false
	case "exec", "publish", "spublish":
		return true
	}
	return s.Flags&(Write|ReadOnly) != 0 && s.Flags&Admin == 0 || s.isEval()
}

// admit waits until a batch may run, or notes that it is refused. now is the port's uptime. It reports whether that
// may have taken time.
func (cs *connState) admit(commands []Command, now time.Duration) (waited bool) {
	a, gate := &cs.admission, cs.commands.admission
	if len(commands) >= bulkCommands || cs.session.partial {
		a.bulkUntil = now + bulkTime
	}
	var ok bool
	a.refusal = ""
	cs.session.droppable.Store(now >= a.bulkUntil)
	if a.ticket, ok = gate.TryEnter(len(commands)); ok || !cs.session.Authenticated() {
		return false
	}
	r := admission.Request{Commands: len(commands), Patient: now < a.bulkUntil, GaveUp: cs.gaveUp}
	if !cs.describeBatch(&r, commands) {
		return false
	}
	if cs.connect() != nil {
		a.refusal = textQuotaConns
		return false
	}
	switch h := tcp.HangupOf(cs.session.net); {
	case h.At.IsZero():
		r.Age = h.Silence
	case h.Silence < admission.MinPatience: // it has closed right after sending, and would never learn of a refusal
		r.Patient = true
	case !r.Patient && gate.Abandoned(cs.gaveUp):
		a.refusal = textOverloaded
		return false
	}
	r.Client = a.client
	var err error
	if a.ticket, err = gate.Enter(cs.ctx, &r); err != nil {
		a.refusal = errorText(err)
	}
	return true
}

// describeBatch fills in the class and size of a batch, and reports whether any of its commands needs admission.
func (cs *connState) describeBatch(r *admission.Request, commands []Command) (refusable bool) {
	queued := cs.session.Queue != nil
	for _, c := range commands {
		r.Bytes += c.Size()
		switch _, spec := cs.commands.table.lookup(c); {
		case spec == nil || !spec.refusable():
		case spec.isEval() || slices.Contains([]string{"exec", "space.call"}, spec.Name):
			refusable, r.Class = refusable || !queued || spec.Name == "exec", admission.Call
		case spec.Flags&Write != 0:
			refusable, r.Class = refusable || !queued, max(r.Class, admission.Write)
		default:
			refusable = refusable || !queued
		}
	}
	if queued && refusable {
		r.Commands += len(cs.session.Queue.commands)
		r.Bytes += cs.session.Queue.bytes
	}
	return refusable
}

// connect counts the connection for its client, once for each login.
func (cs *connState) connect() (err error) {
	a, user := &cs.admission, cs.session.User()
	if a.disconnect != nil && a.user == user {
		return nil
	}
	a.end()
	if a.user, a.client = user, user; cs.commands.gate == nil {
		a.client = admission.Host(address(cs.session.client.Remote))
	}
	a.disconnect, err = cs.commands.admission.Connect(a.client)
	return err
}

func (a *admissionState) end() {
	if a.ticket.Release(); a.disconnect != nil {
		a.disconnect()
		a.disconnect = nil
	}
}

// gaveUp returns when the client has closed the connection after waiting for a reply, or zero.
func (cs *connState) gaveUp() time.Time {
	return tcp.HangupOf(cs.session.net).After(admission.MinPatience)
}

// leave releases the slots of a batch that has taken so long.
func (cs *connState) leave(took time.Duration) {
	ticket, gate := &cs.admission.ticket, cs.commands.admission
	held := ticket.Held()
	cs.session.droppable.Store(false)
	if ticket.Release(); !held || took < admission.MinPatience {
		return
	}
	if at := cs.gaveUp(); !at.IsZero() {
		if gate.GaveUp(at); gate.Shedding() {
			cs.commands.server.Load().dropAbandoned()
		}
	}
}

// shed refuses a command of a batch that was not admitted, and reports whether it has. A transaction is queued as
// always, and then refused and discarded as a whole at its EXEC.
func (cs *connState) shed(spec *Spec) bool {
	switch queued := cs.session.Queue != nil; {
	case !spec.refusable(), queued != (spec.Name == "exec"):
		return false
	case queued:
		cs.session.Queue, cs.watched = nil, nil
	}
	cs.refuse(cs.admission.refusal)
	return true
}

// dropAbandoned ends the commands whose clients have given up, which takes them out of the queues that they wait in.
// Nothing reads from a connection while its commands run, so this polls the sockets.
func (s *Server) dropAbandoned() {
	if s == nil {
		return
	}
	var running []*trackedConn
	s.mu.Lock()
	if time.Since(s.mu.lastPolled) >= pollInterval {
		s.mu.lastPolled = time.Now()
		for _, entry := range s.mu.conns {
			if entry.conn.session.droppable.Load() {
				running = append(running, entry)
			}
		}
	}
	s.mu.Unlock()
	for _, entry := range running {
		if !tcp.HangupOf(entry.conn.net).After(admission.MinPatience).IsZero() {
			entry.kill()
		}
	}
}
