package membership

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// Member is this process as a member of its cluster. Each part owns its state, and none holds the Member.
type Member struct {
	Env
	Storage
	Identity
	PeerServer
	ControlPlane

	Transport *replica.Transport // of all raft groups; nil before OpenRaft
	Roles     wake.Notifier      // signals that this member gained or lost the leadership of a group
}

// New connects the parts of a member whose goroutines end with ctx. It opens nothing: call OpenStorage, Connect and
// OpenRaft in this order, and then Run.
func New(ctx context.Context, cfg Config) *Member {
	n := &Member{Env: Env{cfg: cfg, Log: cfg.Logger, Ctx: ctx}}
	if n.Log == nil {
		n.Log = slog.New(slog.DiscardHandler)
	}
	env := &n.Env
	n.Storage = Storage{Env: env}
	n.Identity = Identity{Env: env, disk: &n.Storage}
	n.ControlPlane = ControlPlane{
		Env: env, identity: &n.Identity, disk: &n.Storage, network: &n.PeerServer, roleChanged: &n.Roles, Cluster: control.NewControl(),
	}
	n.PeerServer = PeerServer{Env: env, identity: &n.Identity, disk: &n.Storage, state: n.Cluster.State}
	return n
}

// OpenStorage opens the logs, and determines the member's name and incarnation.
func (n *Member) OpenStorage() error {
	if err := n.openStorage(); err != nil {
		return err
	}
	return n.identify()
}

// Connect opens the listener, which secure may wrap, and joins the gossip. A member without earlier logs waits up to a
// second for its peers.
func (n *Member) Connect(ctx context.Context, secure func(context.Context, net.Listener) (net.Listener, error)) error {
	if err := n.listen(ctx, secure); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := n.openGossip(); err != nil {
		return err
	}
	return n.outlive()
}

// OpenRaft opens the transport of all groups, with the hooks of cfg, and then the control group's replica with any state
// that it has on disk. changed is called after every change of the control state, before States is notified.
func (n *Member) OpenRaft(cfg replica.TransportConfig, changed func()) (err error) {
	cfg.Mux, cfg.Dial, cfg.HeartbeatTimeout, cfg.Log = n.Mux, n.Dial, n.cfg.Timing.Heartbeat, n.Log
	assign(&cfg.Self, string(n.ID))
	resolveBy(&cfg.Resolve, n.peerAddr)
	n.Transport, err = replica.OpenTransport(cfg)
	if err != nil {
		return err
	}
	storage, err := n.GroupStorage(control.ControlGroup, true)
	if err != nil {
		return err
	}
	err = n.openGroup(storage, n.Transport, func() {
		n.finishRecovery(n.Cluster.State())
		changed()
		n.States.Notify()
	})
	if err != nil {
		return n.Damaged(fmt.Errorf("cluster: open the control group: %w", err))
	}
	return nil
}

// Run starts the goroutines that form or join a cluster, reconcile its members while this one leads the control group, and
// follow the addresses of peers. They join wg.
func (n *Member) Run(wg *sync.WaitGroup) {
	wg.Go(newBootstrapper(&n.ControlPlane).run)
	wg.Go(newControlReconciler(&n.ControlPlane, n.SeemsAlive).run)
	wg.Go(n.followPeers)
	wg.Go(n.logExcluded)
}

// AnswerPeer serves the requests of other members that are about membership and the control state. It refuses any
// other kind as unknown.
func (n *Member) AnswerPeer(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	switch kind {
	case rpc.CallPropose:
		return n.proposeControl(ctx, body)
	case rpc.CallVersion:
		if _, leads := n.ControlRaft.Leading(); !leads {
			return nil, n.controlNotLeader()
		}
		version, err := n.agreedVersion(ctx)
		e := &codec.Encoder{}
		e.Uint(version)
		return e.B, err
	case rpc.CallProbe:
		d := &codec.Decoder{B: body}
		p := probeRequest{Founder: control.ReadMemberID(d), Asker: control.ReadMemberID(d), Known: d.Uint(codec.NoLimit)}
		if err := d.Done(); err != nil {
			return nil, rpc.Malformed(err)
		}
		answer := n.probed(p)
		return answer.encode(), nil
	case rpc.CallStored:
		grid, err := n.Stored(ctx)
		return encodeStored(&grid), err
	case rpc.CallCondition:
		return json.Marshal(n.condition())
	case rpc.CallRecover:
		return n.obeyRecovery(body)
	case rpc.CallControlDigest:
		if !n.cfg.FirstLevel {
			return n.answerControlDigest(ctx)
		}
	case rpc.CallLevel:
		if !n.cfg.FirstLevel {
			return newLevelUpgrader(&n.ControlPlane).answerLevel(ctx, body)
		}
	}
	return nil, &wire.Error{Code: rpc.CodeInvalid, Message: fmt.Sprintf("unknown request %d among members (is the other member newer?)", kind)}
}
