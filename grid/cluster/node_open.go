package cluster

import (
	"fmt"
	"net"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Keys of the metadata records that a member reads before any group starts.
const (
	metaName        = "member"
	metaIncarnation = "incarnation"
	metaBoot        = "boot"
	metaNext        = "next"     // incarnation to adopt at the next start, if it is greater than the current one
	metaAttempt     = "attempt/" // followed by the group id: the generation of its replica, counted from the bootstrap
)

// serve starts answering requests. The control group and the router must be open.
func (n *localNode) serve() {
	n.opened.Store(true)
	s := &rpc.Server{Service: newMeteredService(n), MemberCall: n.memberCall, Export: n.exportTo, Dispatch: n.dispatch.Answer}
	s.Views, s.Channels, s.Notices = untilReplaced{n.views, &n.replacement}, untilReplaced{n.bus, &n.replacement}, commitNotices{n}
	n.security.admission = n.monitor.Admission
	n.mux.Handle(wire.PurposeWorker, n.replacement.serveConn(n.dispatch.serveWorker))
	n.mux.Handle(wire.PurposeRequests, n.security.serveRequests(s))
	if n.security.admin != nil {
		n.security.admin.Handle(wire.PurposeRequests, func(nc net.Conn) { n.security.serveOperator(nc, s) })
	}
	n.wg.Go(n.logExcluded)
}

func (n *localNode) openTransport() error {
	var err error
	cfg := replica.TransportConfig{
		Mux: n.mux, Dial: n.dial, HeartbeatTimeout: n.cfg.Timing.Heartbeat, Log: n.log, Receive: n.copyThrottle.snapshot,
		Confirm: func(group uint32, term uint64) bool {
			if !n.opened.Load() {
				return false
			}
			if group == uint32(ControlGroup) {
				return n.cgroup.AtTerm(term)
			}
			h := n.replicaOf(GroupID(group))
			return h != nil && h.Raft.AtTerm(term)
		},
	}
	assign(&cfg.Self, string(n.name))
	resolveBy(&cfg.Resolve, n.peerAddr)
	n.transport, err = replica.OpenTransport(cfg)
	return err
}

// assign and resolveBy set fields whose types belong to the raft library, which only package
// replica may import.
func assign[T ~string](field *T, value string) { *field = T(value) }

func resolveBy[T ~string](field *func(T) (string, error), resolve func(string) (string, error)) {
	*field = func(id T) (string, error) { return resolve(string(id)) }
}

// hasDurableLog reports whether a partition group's log is kept on disk.
func (n *localNode) hasDurableLog(g GroupID) bool {
	durable := n.cfg.Durability == Disk
	if st, ok := n.control.State().Group(g); ok {
		durable = st.Durability == Disk
	}
	return n.storage != nil && durable
}

// groupStorage opens the log and snapshot storage of a group.
func (n *localNode) groupStorage(g GroupID) (replica.GroupStorage, error) {
	if n.storage == nil || g != ControlGroup && !n.hasDurableLog(g) {
		return replica.MemoryStorage(replica.MemoryStorageConfig{}, uint32(g))
	}
	return replica.DiskStorage(n.storage, n.snapshots(g), uint32(g))
}

// openControl opens the control group's replica, restoring any state that it has on disk.
func (n *localNode) openControl() error {
	storage, err := n.groupStorage(ControlGroup)
	if err != nil {
		return err
	}
	if err := n.openGroup(storage, n.transport, n.stateChanged); err != nil {
		return n.damaged(fmt.Errorf("cluster: open the control group: %w", err))
	}
	return nil
}

// stateChanged runs after every change of the control state, and wakes the goroutines that wait for one.
func (n *localNode) stateChanged() {
	n.security.checkSecured(n.control.State())
	n.finishRecovery(n.control.State())
	n.observeSite()
	n.states.Notify()
}
