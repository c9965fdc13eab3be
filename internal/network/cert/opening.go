package cert

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Bounds of what is read before, and after, the other end is known.
const (
	maxOpeningBytes = 4 << 10
	maxAnswerBytes  = 256 << 10
)

// What a connection is opened for.
const (
	forMember = "member"
	forLogin  = "login"
	forJoin   = "join"
	forRenew  = "renew"
)

var (
	// ErrRefused is what errors.Is finds when the other end has said no.
	ErrRefused = errors.New("refused")
	// ErrLater makes the refusal of a login one that is worth another try.
	ErrLater = errors.New("try again")

	errServed = errors.New("cert: the connection has served its purpose")
)

// Opening is the handshake request, the first message on a connection: a four-byte length, then
// JSON.
type Opening struct {
	For    string   `json:"for"`
	User   string   `json:"user,omitempty"`
	Secret string   `json:"secret,omitempty"`
	As     Identity `json:"as,omitzero"`   // the identity of a joining process
	Key    []byte   `json:"key,omitempty"` // its public key, in PKIX form
}

// answer is the reply to an Opening, in the same form.
type answer struct {
	Refusal string `json:"refusal,omitempty"`
	Later   bool   `json:"later,omitempty"`
	Files   files  `json:"files,omitempty"`
}

func writeMessage(w io.Writer, v any) error {
	b, err := json.Marshal(v)
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	}
	return err
}

func readMessage(r io.Reader, v any, limit uint32) error {
	var n uint32
	if err := binary.Read(r, binary.BigEndian, &n); err != nil {
		return err
	}
	if n > limit {
		return wire.ErrFrameTooLarge
	}
	b, err := io.ReadAll(io.LimitReader(r, int64(n)))
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// abruptConn is a TLS connection that closes without a close_notify alert, which could block for
// seconds on a peer that is not reading. The framing detects truncation by itself.
type abruptConn struct{ *tls.Conn }

func (c abruptConn) Close() error { return c.NetConn().Close() }

// Hooks are the callbacks of a member port for client logins and auditing.
type Hooks struct {
	// Login authenticates a client and returns its principal.
	Login func(ctx context.Context, user, secret string, from net.Addr) (any, error)
	// Note is called for every request for a certificate, and for every rejected certificate.
	Note func(what string, from net.Addr, err error)
}

// Listener wraps l to admit only the members of this grid and the clients that hooks.Login accepts.
func (k *Keeper) Listener(l net.Listener, hooks Hooks) wire.ClosedListener {
	return wire.ClosedListener{Listener: l, Admit: func(ctx context.Context, nc net.Conn) (*wire.Peer, error) {
		h := k.state.Load()
		tc := tls.Server(nc, &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{h.pair},
			// The handshake proves that the other end has the key. Its chain is verified with
			// the Opening, so that a refusal can be a sentence; no session is resumed past that.
			ClientAuth: tls.RequestClientCert, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
		})
		var o Opening
		if err := readMessage(tc, &o, maxOpeningBytes); err != nil {
			if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok && plain.Conn != nil {
				_, _ = io.WriteString(nc, wire.OnlyTLS) // a courtesy
			}
			return nil, err
		}
		peer, given, err := k.receive(ctx, h, tc, &o, hooks)
		switch {
		case err != nil:
			return nil, errors.Join(err, writeMessage(tc, answer{Refusal: err.Error(), Later: errors.Is(err, ErrLater)}))
		case peer == nil:
			return nil, errors.Join(errServed, writeMessage(tc, answer{Files: given}))
		}
		return peer, writeMessage(tc, answer{})
	}}
}

// receive returns the authenticated peer, or the files that it requested.
func (k *Keeper) receive(ctx context.Context, h *certState, tc *tls.Conn, o *Opening, hooks Hooks) (*wire.Peer, files, error) {
	from, chain := tc.RemoteAddr(), tc.ConnectionState().PeerCertificates
	shown := func(role Role) (Identity, error) {
		id, err := verify(chain, h.options(x509.ExtKeyUsageClientAuth), Identity{Role: role, Cluster: h.self.Cluster})
		if err != nil {
			hooks.Note("connect as a "+string(role), from, err)
		}
		return id, err
	}
	switch {
	case o.For == forMember:
		id, err := shown(Member)
		return &wire.Peer{Conn: abruptConn{tc}, Member: id.Name}, nil, err
	case o.For == forLogin:
		who, err := hooks.Login(ctx, o.User, o.Secret, from)
		return &wire.Peer{Conn: abruptConn{tc}, Client: who}, nil, err
	case o.For == forJoin && h.signer != nil:
		given, err := k.admitJoiner(h, o)
		hooks.Note(fmt.Sprintf("join as %.8s %.64s", o.As.Role, o.As.Name), from, err)
		return nil, given, err
	case o.For == forRenew && h.signer != nil:
		id, err := shown(Writer)
		if err != nil {
			return nil, nil, err
		}
		given, err := k.forWriter(h, id.Name, chain[0].PublicKey)
		hooks.Note("renew the certificate of writer "+id.Name, from, err)
		return nil, given, err
	}
	return nil, nil, fmt.Errorf("this %s does not answer %.16q", h.self.Role, o.For)
}

// clientHandshake is the dialing side of the handshake.
type clientHandshake struct {
	Opening
	pair  tls.Certificate // zero: none is shown
	trust func(chain []*x509.Certificate) error
}

// open fails with a *wire.RejectedError if one end does not accept the other.
func (c *clientHandshake) open(ctx context.Context, dial wire.Dialer, addr string) (net.Conn, files, error) {
	nc, err := dial(ctx, addr)
	if err != nil {
		return nil, nil, err
	}
	rejected := func(reason error) error { return &wire.RejectedError{Addr: addr, Reason: reason} }
	host, _, _ := net.SplitHostPort(addr)
	tc := tls.Client(nc, &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: host, DynamicRecordSizingDisabled: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.pair, nil },
		InsecureSkipVerify:   true, //nolint:gosec // VerifyConnection checks the chain, and the role with it
		VerifyConnection: func(s tls.ConnectionState) error {
			if err := c.trust(s.PeerCertificates); err != nil {
				return rejected(err)
			}
			return nil
		},
	})
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	var a answer
	if err = writeMessage(tc, c.Opening); err == nil {
		err = readMessage(tc, &a, maxAnswerBytes)
	}
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case !stop():
		err = context.Cause(ctx)
	case plain:
		err = rejected(errors.New("it does not speak TLS (it is open and needs no login, or this is another port)"))
	case err != nil:
	case a.Later:
		err = errors.New(a.Refusal)
	case a.Refusal != "":
		err = rejected(fmt.Errorf("%w: %s", ErrRefused, a.Refusal))
	default:
		return &wire.Peer{Conn: abruptConn{tc}}, a.Files, nil
	}
	nc.Close()
	return nil, nil, err
}

// handshakeFor returns a handshake that presents this process's certificate, and accepts only a
// peer of the same grid with the given role.
func (h *certState) handshakeFor(purpose string, role Role) *clientHandshake {
	return &clientHandshake{Opening: Opening{For: purpose}, pair: h.pair, trust: func(chain []*x509.Certificate) error {
		_, err := verify(chain, h.options(x509.ExtKeyUsageServerAuth), Identity{Role: role, Cluster: h.self.Cluster})
		return err
	}}
}

// Dialer returns how this member reaches the processes of its grid that have a role.
func (k *Keeper) Dialer(role Role) wire.Dialer {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		nc, _, err := k.state.Load().handshakeFor(forMember, role).open(ctx, k.cfg.Dial, addr)
		if _, ok := errors.AsType[*wire.RejectedError](err); ok && time.Since(time.Unix(k.warned.Load(), 0)) >= warnEvery {
			k.warned.Store(time.Now().Unix())
			k.cfg.Logger.Warn("a connection within the grid is rejected", "err", err)
		}
		return nc, err
	}
}

// LoginDialer returns how a client reaches members. It tells its secret only to one whose
// certificate is a member's, names the host dialed, and is signed by one of roots; nil are those
// of the system.
func LoginDialer(dial wire.Dialer, roots *x509.CertPool, user, secret string) wire.Dialer {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		c := clientHandshake{Opening: Opening{For: forLogin, User: user, Secret: secret}, trust: func(chain []*x509.Certificate) error {
			_, err := verify(chain, x509.VerifyOptions{Roots: roots, DNSName: cmp.Or(host, "localhost")}, Identity{Role: Member})
			return err
		}}
		nc, _, err := c.open(ctx, dial, addr)
		return nc, err
	}
}
