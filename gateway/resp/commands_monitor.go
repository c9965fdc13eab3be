package resp

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/gateway/internal/slowlog"
	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// MONITOR. A connection that runs a command formats one line, and queues it as a push for each monitor. It never waits
// for one: a monitor that falls maxPushBytes behind is disconnected.
//
// The right to operate covers who has sent which command. Arguments are keys, values and messages, so a monitor sees
// them only if its user could read them anyway.

const (
	// maxMonitorArgBytes limits the arguments in one line, so that a single command cannot fill a monitor's queue.
	maxMonitorArgBytes = 64 << 10
	// monitorLineOverhead is the memory that a queued line needs beside its bytes.
	monitorLineOverhead = 64
)

// monitorClient is a connection after MONITOR.
type monitorClient struct {
	session *Session
	who     atomic.Pointer[access.Who] // nil unless the grid is secured
}

// monitorList has the monitors of a port. It is copied on write, so that a command needs one load to find none.
type monitorList struct {
	mu  sync.Mutex                       // held by writers
	all atomic.Pointer[[]*monitorClient] // nil if there are none
}

func (l *monitorList) list() []*monitorClient {
	if all := l.all.Load(); all != nil {
		return *all
	}
	return nil
}

func (l *monitorList) add(m *monitorClient) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all.Store(new(append(slices.Clone(l.list()), m)))
}

func (l *monitorList) remove(m *monitorClient) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rest := slices.DeleteFunc(slices.Clone(l.list()), func(other *monitorClient) bool { return other == m }); len(rest) > 0 {
		l.all.Store(&rest)
	} else {
		l.all.Store(nil)
	}
}

func monitor(cs *connState, _ Command) {
	if cs.monitor == nil {
		cs.monitor = &monitorClient{session: cs.session}
		cs.monitor.who.Store(cs.login.who)
		cs.commands.monitors.add(cs.monitor)
		cs.session.update(func(c *Client) { c.monitoring = true })
	}
	cs.out.OK()
}

func (cs *connState) endMonitor() {
	if cs.monitor != nil {
		cs.commands.monitors.remove(cs.monitor)
		cs.monitor = nil
		cs.session.update(func(c *Client) { c.monitoring = false })
	}
}

// monitored reports whether anybody monitors the port.
func (h *Commands) monitored() bool { return h.monitors.all.Load() != nil }

// showDispatched shows a command that is about to run. Those of a transaction are shown at its EXEC.
func (cs *connState) showDispatched(spec *Spec, c Command) {
	if queue := cs.session.Queue; spec.Name == "exec" && queue != nil && !queue.Failed {
		cs.show(append(slices.Clip(queue.Commands()), c)...)
		return
	}
	cs.show(c)
}

// show sends valid commands to the monitors. As in Redis, it leaves out those that administer the server.
func (cs *connState) show(commands ...Command) {
	h, db := cs.commands, cs.session.DB()
	for _, c := range commands {
		spec, _ := h.table.Resolve(c)
		if db = selected(spec, c, db); spec.Flags&Admin != 0 && spec.Group != Spaces {
			continue
		}
		head := monitorHead(time.Now(), db, address(cs.session.client.Remote))
		var whole []byte
		for _, m := range h.monitors.list() {
			who := m.who.Load()
			switch err := who.May(access.Need{Right: access.Operate}); {
			case err != nil:
				m.session.pushes.disconnect(err)
			case m == cs.monitor && spec.Name == "reset": // it has stopped monitoring by the time of the reply
			case who != nil && !seesArguments(who, h.actions[spec].need, spec, c, db):
				m.send(appendMonitorArgs(slices.Clip(head), [][]byte{c.Name(), []byte(slowlog.Redacted)}))
			case whole == nil:
				whole = appendMonitorArgs(slices.Clip(head), c.Args)
				fallthrough
			default:
				m.send(whole)
			}
		}
	}
}

// seesArguments reports whether a user may read everything that a command names.
func seesArguments(who *access.Who, need requiredRight, spec *Spec, c Command, db int) bool {
	if spec.Group == scripting { // its arguments may be values for any key
		need = requiredRight{access.Read, onDatabase}
	}
	return need.each(spec, c, db, func(n access.Need) error {
		switch n.Some = false; {
		case n.Right.IsLevel():
			n.Right = access.Read
		case n.Right == access.Publish:
			n.Right = access.Subscribe
		}
		return who.May(n)
	}) == nil
}

func (m *monitorClient) send(line []byte) {
	m.session.pushes.add(push{len(line) + monitorLineOverhead, func(w *Writer) { protocol.PushStatus(w, line) }})
}

func monitorHead(at time.Time, db int, client string) []byte {
	return fmt.Appendf(nil, "%d.%06d [%d %s]", at.Unix(), at.Nanosecond()/int(time.Microsecond), db, client)
}

// appendMonitorArgs appends quoted arguments, without secrets, and says how much is left out beyond maxMonitorArgBytes.
func appendMonitorArgs(line []byte, args [][]byte) []byte {
	room := maxMonitorArgBytes
	for i, arg := range args {
		if room <= 0 {
			return fmt.Appendf(line, ` "... (%d more arguments)"`, len(args)-i)
		}
		if slowlog.IsSecret(args, i) {
			arg = []byte(slowlog.Redacted)
		}
		kept := min(len(arg), room)
		if line = appendEscaped(append(line, ' ', '"'), arg[:kept]); kept < len(arg) {
			line = fmt.Appendf(line, "... (%d more bytes)", len(arg)-kept)
		}
		line, room = append(line, '"'), room-kept-len(` ""`)
	}
	return line
}

// appendEscaped appends bytes as the contents of a quoted inline argument, in printable ASCII.
func appendEscaped(line, arg []byte) []byte {
	for _, b := range arg {
		switch {
		case b == '"', b == '\\':
			line = append(line, '\\', b)
		case b >= ' ' && b <= '~':
			line = append(line, b)
		case b == '\n', b == '\r', b == '\t', b == '\a', b == '\b':
			quoted := strconv.Quote(string(rune(b)))
			line = append(line, quoted[1:len(quoted)-1]...)
		default:
			line = fmt.Appendf(line, `\x%02x`, b)
		}
	}
	return line
}
