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
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// Security configures a member of a secured grid: members use mutual TLS, gossip is encrypted, and
// clients must log in. Once a grid has been secured, its members do not start without it. The
// program that embeds the member has all rights.
type Security struct {
	// Certs is the certificate directory. With grid.Open, the default is certs in the data
	// directory.
	Certs string
	// JoinToken fetches certificates into an empty Certs directory from the member that issued the
	// token. Opening blocks until that member is reachable. Without a token, NewAuthority creates
	// the certificates for a new grid there. With neither, an empty directory is an error.
	JoinToken    string
	NewAuthority bool
	// Hosts lists additional names and addresses at which clients reach the member. Its listening
	// and advertised addresses, its host name and localhost are always included.
	Hosts []string
	// AdminDir is the directory of the admin socket, which gives the operator all rights. With
	// grid.Open, the default is admin in the data directory. If empty, there is no socket.
	AdminDir string
	// CopyDir is the directory under which users may create copies of the store. If empty, only the
	// operator may create them.
	CopyDir string
	// Audit logs denied requests, first logins and administrative actions. The default is the
	// member's logger.
	Audit *slog.Logger
}

// lingerTime is how long a connection stays open after its login has ended, so that the client can
// be told why.
const lingerTime = 10 * time.Second

// memberSecurity owns a member's certificates, authentication, authorization and admin socket. In
// an open grid, gate, guard and admin are nil.
type memberSecurity struct {
	member    *membership.Member
	cfg       *NodeConfig
	admission *admission.Gate // set before requests are served
	users     userRegistry

	gate  *access.Gate
	guard *guard.Guard
	admin *wire.Mux // nil without an admin socket

	missing sync.Once // stops a member that lacks Security in a secured grid
}

func (n *localNode) Guard() *guard.Guard { return n.security.guard }

// securePort loads or obtains the member's certificates, and wraps the listener in TLS. It also
// replaces the member's dialer and gossip key. In an open grid it returns l unchanged.
func (ms *memberSecurity) securePort(ctx context.Context, l net.Listener) (net.Listener, error) {
	s := ms.cfg.Security
	if s == nil {
		return l, nil
	}
	if s.Certs == "" {
		return nil, errors.New("cluster: a member of a secured grid needs a directory for its certificates (set Dir, or Security.Certs)")
	}
	certs, err := cert.Open(ctx, cert.Config{
		Dir: s.Certs, Self: cert.Identity{Role: cert.Member, Cluster: cmp.Or(ms.cfg.ClusterName, "spacegrid"), Name: string(ms.member.ID)},
		Hosts: cert.Hosts(s.Hosts, ms.member.Advertised, ms.cfg.Listen, ms.cfg.RESP, ms.cfg.HTTP),
		Token: s.JoinToken, Create: s.NewAuthority, Dial: ms.member.Dial, Members: ms.member.MemberAddrs, Logger: ms.member.Log,
		OnGossipKeys: ms.member.GossipKeys.Set,
	})
	if err != nil {
		return nil, err
	}
	audit := ms.member.Log
	if s.Audit != nil {
		audit = s.Audit.With("member", string(ms.member.ID))
	}
	gate := access.NewGate(access.Config{
		Register: ms.users, Certs: certs, Gossip: ms.member.GossipAddr, Unavailable: ErrUnavailable, Logger: ms.member.Log, Audit: audit,
		Level:  func() space.Level { return ms.member.Cluster.State().Level },
		Spaces: func() []space.Definition { return ms.member.Cluster.State().Spaces },
	})
	ms.gate, ms.member.Dial = gate, certs.Dialer(cert.Member)
	return certs.Listener(l, gate.Desk()), nil
}

// openGuard starts authorization in front of r, and opens the admin socket. Its goroutines join wg.
// In an open grid it does nothing.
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
		wg.Go(func() { run(ms.member.Ctx) })
	}
	if s.AdminDir == "" {
		return nil
	}
	l, err := access.ListenAdmin(ms.member.Ctx, s.AdminDir)
	if err != nil {
		return fmt.Errorf("cluster: open the operator's socket: %w", err)
	}
	ms.admin = wire.NewMux(wire.ClosedListener{Listener: l, Admit: ms.admitOperator}, wire.MuxConfig{Log: ms.member.Log})
	return nil
}

func (ms *memberSecurity) answerOn(nc net.Conn, s *rpc.Server) {
	client := &portClient{name: admission.Host(nc.RemoteAddr().String())}
	if peer, secured := nc.(*wire.Peer); secured {
		if who, ok := peer.Client.(*access.Who); ok {
			client = &portClient{name: who.User(), user: true}
		}
	}
	ctx := withPortClient(context.Background(), client)
	pace := func(ctx context.Context) {
		if _, relayed := clientOf(ctx); !relayed {
			ms.admission.PaceLoop()
		}
	}
	wire.NewServer(wire.ServerConfig{Handle: s.Call, Stream: s.Stream, Context: ctx, Pace: pace, MaxFrame: rpc.MaxRequestBytes}).Serve(nc)
}

// serveRequests returns the connection handler. In a secured grid only members reach s directly,
// and clients go through the guard.
func (ms *memberSecurity) serveRequests(s *rpc.Server) func(net.Conn) {
	return func(nc net.Conn) {
		if ms.cfg.Security == nil || nc.(*wire.Peer).Member != "" {
			ms.answerOn(nc, s)
			return
		}
		who := nc.(*wire.Peer).Client.(*access.Who)
		login, stop := who.While(context.Background(), who.Ended)
		defer stop()
		defer context.AfterFunc(login, func() { _ = nc.SetReadDeadline(time.Now().Add(lingerTime)) })()
		ms.answerOn(nc, dispatchAs(who, ms.guard.Server(who, s.Service, s.Views), s))
	}
}

// admitOperator performs the handshake on the admin socket. The operator names a target member,
// which is either this one or another that this one proxies to.
func (ms *memberSecurity) admitOperator(ctx context.Context, nc net.Conn) (*wire.Peer, error) {
	peer := &wire.Peer{Conn: nc}
	return peer, access.AcceptAdmin(nc, func(addr string) (err error) {
		members := ms.member.Cluster.State().Members
		switch i := slices.IndexFunc(members, func(m Member) bool { return m.Peer == addr }); {
		case addr == access.ThisMember, addr == ms.member.Advertised:
		case i >= 0:
			peer.Client, err = ms.member.Links.Connect(ctx, string(members[i].ID))
		default:
			err = fmt.Errorf("cluster: no member listens at %s", addr)
		}
		return err
	})
}

func (ms *memberSecurity) serveOperator(nc net.Conn, s *rpc.Server) {
	svc, views := s.Service, s.Views
	if conn, other := nc.(*wire.Peer).Client.(*wire.Conn); other {
		remote := rpc.NewRemote(conn)
		svc, views = remote, remote.Views(0)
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
	who := ms.gate.Operator()
	ms.answerOn(nc, dispatchAs(who, ms.guard.Server(who, svc, views), s)) // any member will do for services
}

// checkSecured stops a member that has no security configuration if s belongs to a secured grid.
func (ms *memberSecurity) checkSecured(s *State) {
	if ms.cfg.Security == nil && control.Access(s) != "" {
		ms.missing.Do(func() { ms.member.FailStop(access.ErrSecuredGrid) })
	}
}
