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
	gate  *access.Gate
	guard *guard.Guard
	admin *wire.Mux // nil: no socket

	missing sync.Once // the grid has turned out to be closed, and the member is not
}

// Guard is for package grid: the way to the partitions for users. It is nil in an open grid.
func (n *Node) Guard() *guard.Guard { return n.security.guard }

// securePort gets the member its certificates, and puts them before its listener and its dialer.
func (n *Node) securePort(ctx context.Context, l net.Listener) (net.Listener, error) {
	s := n.cfg.Security
	if s == nil {
		return l, nil
	}
	if s.Certs == "" {
		return nil, errors.New("cluster: a member of a closed grid needs a folder for its certificates (set Dir, or Security.Certs)")
	}
	certs, err := cert.Open(ctx, cert.Config{
		Dir: s.Certs, Self: cert.Identity{Role: cert.Member, Cluster: cmp.Or(n.cfg.ClusterName, "spacegrid"), Name: string(n.name)},
		Hosts: cert.Hosts(s.Hosts, n.addr, n.cfg.Listen, n.cfg.RESP, n.cfg.HTTP),
		Token: s.JoinToken, Create: s.NewAuthority, Dial: n.dial, Members: n.memberAddrs, Logger: n.log,
	})
	if err != nil {
		return nil, err
	}
	audit := n.log
	if s.Audit != nil {
		audit = s.Audit.With("member", string(n.name))
	}
	gate := access.NewGate(access.Config{Register: userRegistry{n}, Certs: certs, Gossip: n.GossipAddr, Unavailable: ErrUnavailable, Logger: n.log, Audit: audit})
	n.security.gate, n.dial, n.cfg.GossipKey = gate, certs.Dialer(cert.Member), certs.GossipKey()
	return certs.Listener(l, gate.Desk()), nil
}

// openGuard starts what a closed grid needs once there is a router.
func (n *Node) openGuard() (err error) {
	s, c := n.cfg.Security, &n.security
	if s == nil {
		return nil
	}
	copyDir := s.CopyDir
	if copyDir != "" {
		if copyDir, err = filepath.Abs(copyDir); err != nil {
			return err
		}
	}
	c.guard = guard.New(c.gate, n.router, copyDir)
	for _, run := range []func(context.Context){c.gate.Run, c.gate.Certs().Run} {
		n.wg.Go(func() { run(n.ctx) })
	}
	if s.AdminDir == "" {
		return nil
	}
	l, err := access.ListenAdmin(n.ctx, s.AdminDir)
	if err != nil {
		return fmt.Errorf("cluster: open the operator's socket: %w", err)
	}
	c.admin = wire.NewMux(wire.ClosedListener{Listener: l, Admit: n.admitOperator}, wire.MuxConfig{Log: n.log})
	return nil
}

func answerOn(nc net.Conn, s *rpc.Server) {
	wire.NewServer(wire.ServerConfig{Handle: s.Call, Stream: s.Stream, MaxFrame: rpc.MaxRequestBytes}).Serve(nc)
}

// serveRequests returns what answers on a connection. In a closed grid only members get s as it is.
func (n *Node) serveRequests(s *rpc.Server) func(net.Conn) {
	return func(nc net.Conn) {
		if n.cfg.Security == nil || nc.(*wire.Peer).Member != "" {
			answerOn(nc, s)
			return
		}
		who := nc.(*wire.Peer).Client.(*access.Who)
		login, stop := who.While(context.Background(), who.Ended)
		defer stop()
		defer context.AfterFunc(login, func() { _ = nc.SetReadDeadline(time.Now().Add(lingerTime)) })()
		answerOn(nc, n.security.guard.Server(who, s.Service))
	}
}

// admitOperator finds the member that the operator wants to speak to: this one, or one that this
// one connects to.
func (n *Node) admitOperator(ctx context.Context, nc net.Conn) (*wire.Peer, error) {
	peer := &wire.Peer{Conn: nc}
	return peer, access.AcceptAdmin(nc, func(addr string) (err error) {
		switch {
		case addr == access.ThisMember, addr == n.addr:
		case slices.Contains(n.memberAddrs(), addr):
			peer.Client, err = n.links.Connect(ctx, addr)
		default:
			err = fmt.Errorf("cluster: no member listens at %s", addr)
		}
		return err
	})
}

func (n *Node) serveOperator(nc net.Conn, svc Service) {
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
	answerOn(nc, n.security.guard.Server(n.security.gate.Operator(), svc))
}
