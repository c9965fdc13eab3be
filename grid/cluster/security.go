package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/guard"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/access"
	"github.com/spacegrid/spacegrid/internal/cert"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// Security makes a member one of a closed grid: members speak TLS and show certificates, gossip
// is encrypted, and clients log in. A grid that was closed once does not start without it. The
// program in whose process the member runs may do everything.
type Security struct {
	// Certs is the folder of the certificates. With grid.Open, the default is certs in the data folder.
	Certs string
	// JoinToken fills that folder if it is empty, from the member that made the token; opening
	// waits for that one. Without a token, NewAuthority makes the certificates of a new grid
	// there. With neither, an empty folder is an error.
	JoinToken    string
	NewAuthority bool
	// Hosts are names and addresses under which clients reach the member, beside those that it
	// listens on and advertises, the name of its machine and localhost.
	Hosts []string
	// AdminDir is the folder of the socket through which the operator has all rights. With
	// grid.Open, the default is admin in the data folder. Without one there is no socket.
	AdminDir string
	// CopyDir is the folder below which users may have the store copied. Empty: only the operator may.
	CopyDir string
	// Audit gets refusals, first logins and what administrators do. Default: the member's logger.
	Audit *slog.Logger
}

// lingerTime is for how long a connection whose login has ended is told so, before it is closed.
const lingerTime = 10 * time.Second

// memberSecurity is what only a member of a closed grid has.
type memberSecurity struct {
	*nodeEnv

	identity *memberIdentity
	network  *peerServer
	users    userRegistry

	gate  *access.Gate
	guard *guard.Guard
	admin *wire.Mux // nil: no socket

	missing sync.Once // the grid has turned out to be closed, and the member is not
}

// Guard is for package grid: the way to the partitions for users. It is nil in an open grid.
func (n *Node) Guard() *guard.Guard { return n.security.guard }

// securePort gets the member its certificates, and puts them before its listener and its dialer.
func (ms *memberSecurity) securePort(ctx context.Context, l net.Listener) (net.Listener, error) {
	s := ms.cfg.Security
	if s == nil {
		return l, nil
	}
	if s.Certs == "" {
		return nil, errors.New("cluster: a member of a closed grid needs a folder for its certificates (set Dir, or Security.Certs)")
	}
	certs, err := cert.Open(ctx, cert.Config{
		Dir: s.Certs, Self: cert.Identity{Role: cert.Member, Cluster: cmp.Or(ms.cfg.ClusterName, "spacegrid"), Name: string(ms.identity.name)},
		Hosts: cert.Hosts(s.Hosts, ms.network.addr, ms.cfg.Listen, ms.cfg.RESP, ms.cfg.HTTP),
		Token: s.JoinToken, Create: s.NewAuthority, Dial: ms.network.dial, Members: ms.network.memberAddrs, Logger: ms.log,
	})
	if err != nil {
		return nil, err
	}
	audit := ms.log
	if s.Audit != nil {
		audit = s.Audit.With("member", string(ms.identity.name))
	}
	gate := access.NewGate(access.Config{Register: ms.users, Certs: certs, Gossip: ms.network.gossipAddr, Unavailable: ErrUnavailable, Logger: ms.log, Audit: audit})
	ms.gate, ms.network.dial, ms.cfg.GossipKey = gate, certs.Dialer(cert.Member), certs.GossipKey()
	return certs.Listener(l, gate.Desk()), nil
}

// openGuard starts what a closed grid needs once there is a router.
func (ms *memberSecurity) openGuard(r *Router, wg *sync.WaitGroup) (err error) {
	s := ms.cfg.Security
	if s == nil {
		return nil
	}
	copyDir := s.CopyDir
	if copyDir != "" {
		if copyDir, err = filepath.Abs(copyDir); err != nil {
			return err
		}
	}
	ms.guard = guard.New(ms.gate, r, copyDir)
	for _, run := range []func(context.Context){ms.gate.Run, ms.gate.Certs().Run} {
		wg.Go(func() { run(ms.ctx) })
	}
	if s.AdminDir == "" {
		return nil
	}
	l, err := access.ListenAdmin(ms.ctx, s.AdminDir)
	if err != nil {
		return fmt.Errorf("cluster: open the operator's socket: %w", err)
	}
	ms.admin = wire.NewMux(wire.ClosedListener{Listener: l, Admit: ms.admitOperator}, wire.MuxConfig{Log: ms.log})
	return nil
}

func answerOn(nc net.Conn, s *rpc.Server) {
	wire.NewServer(wire.ServerConfig{Handle: s.Call, Stream: s.Stream, MaxFrame: rpc.MaxRequestBytes}).Serve(nc)
}

// serveRequests returns what answers on a connection. In a closed grid only members get s as it is.
func (ms *memberSecurity) serveRequests(s *rpc.Server) func(net.Conn) {
	return func(nc net.Conn) {
		if ms.cfg.Security == nil || nc.(*wire.Peer).Member != "" {
			answerOn(nc, s)
			return
		}
		who := nc.(*wire.Peer).Client.(*access.Who)
		login, stop := who.While(context.Background(), who.Ended)
		defer stop()
		defer context.AfterFunc(login, func() { _ = nc.SetReadDeadline(time.Now().Add(lingerTime)) })()
		answerOn(nc, ms.guard.Server(who, s.Service))
	}
}

// admitOperator finds the member that the operator wants to speak to: this one, or one that this
// one connects to.
func (ms *memberSecurity) admitOperator(ctx context.Context, nc net.Conn) (*wire.Peer, error) {
	peer := &wire.Peer{Conn: nc}
	return peer, access.AcceptAdmin(nc, func(addr string) (err error) {
		switch {
		case addr == access.ThisMember, addr == ms.network.addr:
		case slices.Contains(ms.network.memberAddrs(), addr):
			peer.Client, err = ms.network.links.Connect(ctx, addr)
		default:
			err = fmt.Errorf("cluster: no member listens at %s", addr)
		}
		return err
	})
}

func (ms *memberSecurity) serveOperator(nc net.Conn, svc Service) {
	if conn, other := nc.(*wire.Peer).Client.(*wire.Conn); other {
		svc = rpc.NewRemote(conn)
		served := make(chan struct{})
		var watching sync.WaitGroup
		defer watching.Wait()
		defer close(served)
		watching.Go(func() {
			select {
			case <-conn.Done():
				nc.Close()
			case <-served:
			}
		})
	}
	answerOn(nc, ms.guard.Server(ms.gate.Operator(), svc))
}

// checkSecured stops a member that has no security configuration if s belongs to a secured grid.
func (ms *memberSecurity) checkSecured(s *State) {
	if ms.cfg.Security == nil && control.Access(s) != "" {
		ms.missing.Do(func() { ms.failStop(access.ErrClosedGrid) })
	}
}
