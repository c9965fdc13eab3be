package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// The replies to plaintext connections from non-loopback addresses.
const (
	respNeedsTLS = "-ERR this port takes TLS: use rediss://, or redis-cli --tls --cacert ca.crt\r\n"
	httpNeedsTLS = "HTTP/1.0 400 Bad Request\r\n\r\nthis port takes TLS: use https://\n"
)

// security holds the flags of a secured member and the state derived from them.
type security struct {
	Joining
	secure              bool
	tlsCert, tlsKey     string
	auditFile           string
	copyDir, secretsDir string

	createsCA bool          // this start creates the certificate authority
	portTLS   *cert.PortTLS // nil: the grid is open
}

func (s *security) register(p *pflag.FlagSet) {
	s.Register(p)
	p.BoolVar(&s.secure, "secure", false, "secure the grid, creating a certificate authority unless there are certificates or a join token (default for a new grid beyond loopback)")
	p.StringVar(&s.tlsCert, "tls-cert", "", "certificate for the Redis and HTTP ports of a secured grid (default: the member's)")
	p.StringVar(&s.tlsKey, "tls-key", "", "private key for --tls-cert")
	p.StringVar(&s.auditFile, "audit", "", "file to which a secured grid appends its audit log, as JSON lines (default: the log)")
	p.StringVar(&s.copyDir, "copy-dir", "", "directory under which users of a secured grid may create store snapshots")
	p.StringVar(&s.secretsDir, "secrets-dir", "", "directory with the files that sinks of a secured grid may read (default: secrets in --dir)")
}

// completeSecurity decides whether the member is secured. exposed, if not nil, is the reason why it
// cannot run as an open member.
func (f *Flags) completeSecurity(exposed error) error {
	s, c := &f.security, &f.Config
	secured, err := s.Secured(c.Dir, f.insecure)
	if err != nil {
		return err
	}
	// Securing a grid is permanent, so it is automatic only for the first member of a new grid.
	_, stored := os.Stat(filepath.Join(c.Dir, "store"))
	first := c.Dir != "" && len(c.Join) == 0 && errors.Is(stored, fs.ErrNotExist)
	create := s.secure || !secured && exposed != nil && first
	switch secured = secured || create; {
	case !secured && exposed == nil && s.tlsCert+s.tlsKey+s.auditFile+s.copyDir+s.secretsDir != "":
		return usagef("--tls-cert, --audit, --copy-dir and --secrets-dir need a secured grid: add --secure")
	case !secured:
		return exposed
	case f.insecure:
		return usagef("--secure and --insecure exclude each other")
	case c.Dir == "":
		return usagef("a member of a secured grid needs a data directory for its users: --dir")
	case (s.tlsCert == "") != (s.tlsKey == ""):
		return usagef("--tls-cert and --tls-key go together")
	}
	s.createsCA, s.portTLS = create && s.Token == "" && !cert.Present(s.Certs), cert.NewPortTLS(s.tlsCert, s.tlsKey)
	c.Security = &grid.Security{Certs: s.Certs, JoinToken: s.Token, NewAuthority: create, Hosts: f.hosts, CopyDir: s.copyDir}
	return nil
}

// securingAdvice says how a member without certificates gets them. Advising --secure to one that joins or has
// been restored would create a second authority, which the other members do not trust.
func (f *Flags) securingAdvice() string {
	const rejoin = "to join or rejoin a secured grid, give it --certs or a token from spacegrid join-token --admin DIR, which works without a majority"
	_, err := os.Stat(filepath.Join(f.Config.Dir, "store"))
	switch {
	case f.Config.Dir != "" && err == nil:
		return rejoin + "; if no member has its certificates any more, as after a restore, start the first one with --secure"
	case len(f.Config.Join) > 0:
		return rejoin + "; for a new grid, give the first member --dir and --secure, and the others its join token"
	}
	return "give the first member --dir and --secure, and the others its join token"
}

// secure wraps the listeners in TLS. It does nothing if certs is nil.
func (p *clientPorts) secure(certs *cert.PortTLS) {
	if certs != nil && p.respListener != nil {
		p.respListener = certs.Listener(p.respListener, respNeedsTLS)
	}
	if certs != nil && p.webListener != nil {
		p.webListener = certs.Listener(p.webListener, httpNeedsTLS)
	}
}

// openSecured opens a member of a secured grid.
func (p *Process) openSecured(ctx context.Context, c grid.Config) (*grid.Grid, error) {
	s := &p.security
	if s.auditFile != "" {
		file := auditFile{s.auditFile, c.Logger}
		if _, err := file.Write(nil); err != nil {
			return nil, fmt.Errorf("--audit: %w", err)
		}
		c.Security.Audit = slog.New(slog.NewJSONHandler(file, nil))
	}
	if err := p.useCertsEarly(ctx, c.Logger); err != nil {
		return nil, err
	}
	var certs atomic.Pointer[cert.Keeper]
	secrets := cmp.Or(s.secretsDir, filepath.Join(c.Dir, "secrets"))
	c.Readers = sinkkinds.SecuredReaders(secrets)
	c.Sinks = sinkkinds.Secured(c.Cluster, secrets, func(ctx context.Context, addr string) (net.Conn, error) {
		if k := certs.Load(); k != nil {
			return k.Dialer(cert.Writer)(ctx, addr)
		}
		return nil, errors.New("the member is starting")
	})
	g, err := grid.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	certs.Store(engine.Gate(g).Certs())
	if err := s.portTLS.Use(certs.Load()); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

// useCertsEarly loads the certificates before the grid opens, so that probes over TLS work meanwhile. It
// ignores problems with the directory, which grid.Open reports.
func (p *Process) useCertsEarly(ctx context.Context, log *slog.Logger) error {
	s, c := &p.security, &p.Config
	if early, err := cert.Open(ctx, cert.Config{
		Dir: s.Certs, Self: cert.Identity{Role: cert.Member, Cluster: cmp.Or(c.Cluster, "spacegrid"), Name: cmp.Or(c.Name, "starting")},
		Hosts: cert.Hosts(p.hosts, c.HTTP, net.JoinHostPort(c.Advertise, "0")), Logger: log,
	}); err == nil {
		return s.portTLS.Use(early)
	}
	return nil
}

// introduceSecured prints the next steps for the operator of a secured member.
func (p *Process) introduceSecured(g *grid.Grid) {
	c := &p.Config
	p.notef("secured: clients need %s and a user: spacegrid user add NAME RULE... --admin %s", filepath.Join(p.security.Certs, cert.AuthorityFile), c.Dir)
	if !p.security.createsCA {
		return
	}
	// Print a token only if --expect asks for more members, because it would end up in a log. A JSON
	// log is meant to be collected, so it never gets one.
	token, err := engine.Gate(g).Certs().Invite(cert.Member, c.Expect-1, cert.JoinTime)
	if err != nil || p.logFormat == logJSON {
		p.notef("made a certificate authority; for more members: spacegrid join-token --admin %s", c.Dir)
		return
	}
	p.notef("made a certificate authority; start the other %d within an hour, each with its own HOST:", c.Expect-1)
	seeds := slices.Compact(slices.Sorted(slices.Values(append([]string{g.Node().GossipAddr()}, c.Join...))))
	p.notef("  %s --expect %d", JoinLine(token, filepath.Clean(c.Dir), strings.Join(seeds, ","), c.Cluster), c.Expect)
}

// JoinLine returns the command line of a member that joins with a token.
func JoinLine(token, dir, gossip, cluster string) string {
	program := filepath.Base(os.Args[0]) // a program with units of its own has no subcommands
	if strings.HasPrefix(program, "spacegrid") {
		program += " serve"
	}
	line := fmt.Sprintf("%s=%s %s --dir %s --advertise HOST --join %s", JoinVariable, token, program, dir, gossip)
	if cluster != "" && cluster != "spacegrid" {
		line += " --cluster " + cluster
	}
	return line
}

// auditFile is opened for each line, so that it can be moved away at any time.
type auditFile struct {
	path string
	log  *slog.Logger // gets what the file does not take
}

func (a auditFile) Write(line []byte) (n int, err error) {
	f, err := os.OpenFile(a.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err == nil {
		n, err = f.Write(line)
		err = errors.Join(err, f.Close())
	}
	if err != nil && len(line) > 0 {
		a.log.Error("the audit log cannot be written", "err", err, "line", string(line))
	}
	return n, err
}
