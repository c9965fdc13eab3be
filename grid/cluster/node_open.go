package cluster

import (
	"net"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// metaAttempt, followed by a group's id, is the key of the metadata record that holds the generation of its replica, counted
// from the bootstrap.
const metaAttempt = "attempt/"

// serve starts answering requests. The control group and the router must be open.
func (n *localNode) serve() {
	n.opened.Store(true)
	s := &rpc.Server{Service: newMeteredService(n), MemberCall: n.memberCall, Export: n.ExportTo, Dispatch: n.dispatch.Answer}
	s.Views, s.Channels, s.Notices = untilReplaced{n.views, &n.monitor.Seal}, untilReplaced{n.bus, &n.monitor.Seal}, commitNotices{n}
	n.security.admission = n.monitor.Admission
	n.Mux.Handle(wire.PurposeWorker, closeWhenReplaced(&n.monitor.Seal, n.dispatch.serveWorker))
	n.Mux.Handle(wire.PurposeRequests, n.security.serveRequests(s))
	if n.security.admin != nil {
		n.security.admin.Handle(wire.PurposeRequests, func(nc net.Conn) { n.security.serveOperator(nc, s) })
	}
}

func (n *localNode) openRaft() error {
	return n.OpenRaft(replica.TransportConfig{Receive: n.copyThrottle.snapshot, Confirm: n.atTerm}, n.stateChanged)
}

// atTerm answers a leader's quorum check.
func (n *localNode) atTerm(id uint32, term uint64) bool {
	if !n.opened.Load() {
		return false
	}
	if id == uint32(ControlGroup) {
		return n.ControlRaft.AtTerm(term)
	}
	h := n.replicaOf(GroupID(id))
	return h != nil && h.Raft.AtTerm(term)
}

// hasDurableLog reports whether a partition group's log is kept on disk.
func (n *localNode) hasDurableLog(g GroupID) bool {
	durable := n.cfg.Durability == Disk
	if st, ok := n.Cluster.State().Group(g); ok {
		durable = st.Durability == Disk
	}
	return n.Logs != nil && durable
}

// stateChanged runs after every change of the control state, before the goroutines that wait for one are woken.
func (n *localNode) stateChanged() {
	n.security.checkSecured(n.Cluster.State())
	n.observeSite()
}
