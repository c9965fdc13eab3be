package cert

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// closeTimeout bounds the TLS shutdown with a client that is not reading.
const closeTimeout = 100 * time.Millisecond

var errPlain = errors.New("cert: plain text from beyond loopback")

// portKeyPair is a separate certificate for the Redis and HTTP ports.
type portKeyPair struct {
	certFile, keyFile string
	pair              tls.Certificate
	expiring          *x509.Certificate // the first of its chain to expire
}

// loadPortPair makes the client ports present the certificate in two PEM files, which are then
// watched for changes. After an error the previous certificate stays in use.
func (k *Keeper) loadPortPair(certFile, keyFile string) error {
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return fmt.Errorf("%s and %s are not a key pair: %w", certFile, keyFile, err)
	}
	if now := time.Now(); now.Before(pair.Leaf.NotBefore) || now.After(pair.Leaf.NotAfter) {
		return fmt.Errorf("%s is valid from %v to %v (replace it, or set the clock)", certFile, pair.Leaf.NotBefore, pair.Leaf.NotAfter)
	}
	chain, err := presentedChain(&pair)
	if err != nil {
		return fmt.Errorf("%s: %w", certFile, err)
	}
	k.portPair.Store(&portKeyPair{certFile, keyFile, pair, slices.MinFunc(chain, byExpiry)})
	return nil
}

func (k *Keeper) portCertificate() *tls.Certificate {
	if d := k.portPair.Load(); d != nil {
		return &d.pair
	}
	return &k.state.Load().pair
}

// Names reports whether a host is one of this member's.
func (k *Keeper) Names(host string) bool {
	return slices.Contains(k.cfg.Hosts, host) || k.portCertificate().Leaf.VerifyHostname(host) == nil
}

// Hosts returns the names for the certificate of a member that listens on some addresses.
func Hosts(names []string, addrs ...string) []string {
	hosts := append([]string{"localhost", "127.0.0.1", "::1"}, names...)
	if name, err := os.Hostname(); err == nil {
		hosts = append(hosts, name)
	}
	for _, addr := range addrs {
		if host, _, _ := net.SplitHostPort(addr); host != "" && !net.ParseIP(host).IsUnspecified() {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// PortTLS provides TLS for the Redis and HTTP ports, which listen before the certificates are
// available.
type PortTLS struct {
	certFile, keyFile string
	keeper            atomic.Pointer[Keeper]
	ready             chan struct{} // closed when there is a keeper
}

// NewPortTLS returns a PortTLS that presents the certificate in two PEM files, or the member's
// certificate if the names are empty.
func NewPortTLS(certFile, keyFile string) *PortTLS {
	return &PortTLS{certFile: certFile, keyFile: keyFile, ready: make(chan struct{})}
}

// Use makes k the source of the ports' certificate.
func (d *PortTLS) Use(k *Keeper) error {
	if d.certFile != "" {
		if err := k.loadPortPair(d.certFile, d.keyFile); err != nil {
			return err
		}
	}
	if d.keeper.Swap(k) == nil {
		close(d.ready)
	}
	return nil
}

// Listener wraps l to accept TLS, and plaintext from loopback clients. Any other plaintext client
// is sent refusal and disconnected.
func (d *PortTLS) Listener(l net.Listener, refusal string) net.Listener {
	return &sniffingListener{Listener: l, refusal: refusal, config: &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: d.certificate}}
}

func (d *PortTLS) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	select {
	case <-d.ready:
		return d.keeper.Load().portCertificate(), nil
	case <-time.After(askTime):
		return nil, errors.New("cert: the member has not joined yet")
	}
}

type sniffingListener struct {
	net.Listener
	config  *tls.Config
	refusal string
}

func (d *sniffingListener) Accept() (net.Conn, error) {
	nc, err := d.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &sniffingConn{Conn: nc, listener: d}, nil
}

// sniffingConn detects TLS or plaintext on its first Read, so the server's timeout for the first
// request covers the detection.
type sniffingConn struct {
	net.Conn
	listener *sniffingListener
	detected atomic.Pointer[net.Conn] // nil until then
}

func (c *sniffingConn) Read(b []byte) (int, error) {
	if nc := c.detected.Load(); nc != nil {
		return (*nc).Read(b)
	}
	n, err := c.Conn.Read(b)
	if n == 0 {
		return 0, err
	}
	if b[0] == wire.TLSRecord {
		var nc net.Conn = tls.Server(&replayConn{c.Conn, slices.Clone(b[:n])}, c.listener.config)
		c.detected.Store(&nc)
		return nc.Read(b)
	}
	if from, ok := c.RemoteAddr().(*net.TCPAddr); !ok || !from.IP.IsLoopback() {
		_, err := io.WriteString(c.Conn, c.listener.refusal)
		return 0, errors.Join(errPlain, err, c.Conn.Close())
	}
	c.detected.Store(&c.Conn)
	return n, err
}

func (c *sniffingConn) Write(b []byte) (int, error) {
	if nc := c.detected.Load(); nc != nil {
		return (*nc).Write(b)
	}
	return 0, net.ErrClosed // in both protocols the client speaks first
}

// NetConn returns the socket, as tls.Conn does.
func (c *sniffingConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets a last answer arrive though not all of its request was read.
func (c *sniffingConn) CloseWrite() error {
	if nc := c.detected.Load(); nc != nil {
		if half, ok := (*nc).(interface{ CloseWrite() error }); ok {
			return half.CloseWrite()
		}
	}
	return errors.ErrUnsupported
}

func (c *sniffingConn) Close() error {
	nc := c.detected.Load()
	if nc == nil {
		return c.Conn.Close()
	}
	defer time.AfterFunc(closeTimeout, func() { c.Conn.Close() }).Stop()
	return (*nc).Close()
}

// replayConn replays the bytes that were already read from a connection.
type replayConn struct {
	net.Conn
	read []byte
}

func (c *replayConn) Read(b []byte) (int, error) {
	if len(c.read) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.read)
	c.read = c.read[n:]
	return n, nil
}
