package cert

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// reloadInterval is how often the files are read again.
	reloadInterval = 2 * time.Second
	// warnEvery is the minimum interval between warnings about rejected connections, and between a
	// writer's renewal attempts.
	warnEvery = 30 * time.Second
)

// Config says whose certificates are kept, and where they come from.
type Config struct {
	Dir string
	// Self is the identity of this process. A writer takes its cluster and name from its
	// certificate.
	Self Identity
	// Hosts are the names and addresses in a certificate that a member signs for itself.
	Hosts []string
	// Token is a join token. It is redeemed over Dial if the directory is empty or unusable.
	// Without a token, Create makes a new authority in an empty directory.
	Token  string
	Create bool
	Dial   wire.Dialer
	// Members returns the addresses of the members, this one's first. Nil for a writer.
	Members func() []string
	// OnGossipKeys, if not nil, gets a member's gossip keys at Open and whenever they change. The first one
	// encrypts. Calls do not overlap.
	OnGossipKeys func([][]byte)
	Logger       *slog.Logger
}

// Keeper has the certificates of one process. All methods may be called concurrently.
type Keeper struct {
	cfg      Config
	state    atomic.Pointer[certState]
	portPair atomic.Pointer[portKeyPair] // nil: the client ports present the member's certificate
	trouble  atomic.Pointer[string]      // why the files were refused when they were read last
	warned   atomic.Int64                // when a rejection was logged last, in seconds since 1970
	invited  invitations
}

// certState is the validated content of a certificate directory. It is immutable.
type certState struct {
	files  files
	roots  []*x509.Certificate
	pool   *x509.CertPool // of roots
	signer *authority     // nil: this process does not sign certificates
	self   Identity
	pair   tls.Certificate
	// expiring is the certificate whose expiry ends the validity of pair: its leaf or an issuer.
	expiring *x509.Certificate
	// gossip is a member's keys in use. If they are not those of files, gossipErr says why.
	gossip    gossipKeys
	gossipErr error
}

// Open loads the certificate directory, and populates it first if necessary. With a token, it waits
// until ctx ends for the member that issued the token.
func Open(ctx context.Context, cfg Config) (*Keeper, error) {
	k := &Keeper{cfg: cfg}
	err := k.load()
	switch {
	case err == nil:
	case cfg.Token != "":
		if err = k.join(ctx); err == nil {
			err = k.load()
		}
	case Present(cfg.Dir):
	case cfg.Create:
		if err = NewAuthority(cfg.Dir); err == nil {
			err = k.load()
		}
	default:
		err = errors.New("there are none (join with a token from spacegrid join-token; the first member makes them with --secure)")
	}
	if err != nil {
		return nil, fmt.Errorf("certificates in %s: %w", cfg.Dir, err)
	}
	return k, nil
}

// load validates and activates the files if they have changed or a renewal is due.
func (k *Keeper) load() error {
	f, err := readFiles(k.cfg.Dir)
	if err != nil {
		return err
	}
	old := k.state.Load()
	if old == nil || !maps.Equal(old.files, f) {
		if err = k.take(f, old); err == nil || old == nil {
			return err
		}
	}
	if old.signer != nil && old.due() { // also while the files are of no use
		err = errors.Join(err, k.take(old.files, old))
	}
	return err
}

func (k *Keeper) take(f files, old *certState) error {
	h, err := k.try(f)
	if err != nil {
		return err
	}
	var before gossipKeys
	if old != nil {
		before = old.gossip
	}
	if h.self.Role == Member {
		h.gossip, h.gossipErr = before.next(f[gossipFile])
	}
	switch {
	case old == nil && h.gossipErr != nil:
		return h.gossipErr
	case old == nil:
	case !shareAuthority(h.roots, old.roots):
		return fmt.Errorf("%s has none of the authorities in use (add the new one on all members before the old one goes)", AuthorityFile)
	case !h.pair.Leaf.Equal(old.pair.Leaf):
		k.cfg.Logger.Info("a new certificate is in use", "expires", h.expiring.NotAfter)
	}
	if !slices.Equal(before, h.gossip) {
		k.announceGossipKeys(h.gossip)
		if old != nil {
			k.cfg.Logger.Info("new gossip keys are in use", "fingerprints", h.gossip.fingerprints())
		}
	}
	k.state.Store(h)
	return nil
}

// try checks files as the other end of a connection would.
func (k *Keeper) try(f files) (h *certState, err error) {
	h = &certState{files: f}
	if h.roots, err = parseCerts(f[AuthorityFile]); err != nil {
		return nil, fmt.Errorf("%s: %w", AuthorityFile, err)
	}
	if strings.Contains(f[AuthorityFile], "PRIVATE KEY-----") {
		return nil, fmt.Errorf("%s contains a private key (remove it: this file is given to clients and writers)", AuthorityFile)
	}
	h.pool = poolOf(h.roots)
	leaf, leafKey := f[leafFile], cmp.Or(f[leafKeyFile], f[leafFile])
	if leaf == "" && k.cfg.Self.Role == Member {
		if h.signer, err = authorityOf(h.roots, f[authorityKeyFile]); err != nil {
			return nil, err
		}
		var key *ecdsa.PrivateKey
		if key, leafKey, err = newKey(); err != nil {
			return nil, err
		}
		if leaf, err = h.signer.sign(k.cfg.Self, k.cfg.Hosts, key.Public(), time.Now()); err != nil {
			return nil, err
		}
	}
	if h.pair, err = tls.X509KeyPair([]byte(leaf), []byte(leafKey)); err != nil {
		return nil, fmt.Errorf("%s and %s are not a key pair: %w", leafFile, leafKeyFile, err)
	}
	chain, err := parseCerts(leaf)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", leafFile, err)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if h.self, err = verify(chain, h.options(usage), k.cfg.Self); err != nil {
			return nil, err
		}
	}
	o := h.options(x509.ExtKeyUsageServerAuth)
	o.Intermediates = poolOf(chain[1:])
	verified, err := chain[0].Verify(o)
	if err != nil {
		return nil, explain(err)
	}
	h.expiring = expiringOf(verified)
	return h, nil
}

func (h *certState) options(usage x509.ExtKeyUsage) x509.VerifyOptions {
	return x509.VerifyOptions{Roots: h.pool, KeyUsages: []x509.ExtKeyUsage{usage}}
}

// due reports whether it is time for the next certificate, also because the clock was set back.
func (h *certState) due() bool {
	return time.Until(h.pair.Leaf.NotAfter) < renewBefore || time.Now().Before(h.pair.Leaf.NotBefore)
}

// Run watches the files and renews the certificate until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	var asked time.Time
	for said := ""; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if time.Since(asked) >= warnEvery {
			asked = time.Now()
			k.renew(ctx)
		}
		k.reload()
		if alarm := k.Status().Alarm; alarm != said {
			if said = alarm; alarm != "" {
				k.cfg.Logger.Error("certificate alarm", "alarm", alarm)
			}
		}
	}
}

func (k *Keeper) reload() {
	err := k.load()
	if d := k.portPair.Load(); d != nil {
		err = errors.Join(err, k.loadPortPair(d.certFile, d.keyFile))
	}
	if err != nil {
		k.trouble.Store(new("new certificate files are refused, and the old ones stay in use: " + err.Error()))
		return
	}
	k.trouble.Store(nil)
}

// Status is how the certificates of a process are.
type Status struct {
	Identity
	Hosts   []string  `json:"hosts"`
	Issuer  string    `json:"issuer"`
	Renews  bool      `json:"renews"`  // it signs its own
	Expires time.Time `json:"expires"` // the earliest expiry in its own chain and in that of the client ports
	Alarm   string    `json:"alarm,omitempty"`
	// GossipKeys has the fingerprints of a member's gossip keys. The first one encrypts.
	GossipKeys []string `json:"gossip_keys,omitempty"`
}

// Status does not block.
func (k *Keeper) Status() Status {
	h := k.state.Load()
	leaf := h.pair.Leaf
	s := Status{Identity: h.self, Hosts: slices.Clone(leaf.DNSNames), Issuer: leaf.Issuer.CommonName, Renews: h.signer != nil}
	for _, ip := range leaf.IPAddresses {
		s.Hosts = append(s.Hosts, ip.String())
	}
	first := h.expiring
	if port := k.portPair.Load(); port != nil && port.expiring.NotAfter.Before(first.NotAfter) {
		first = port.expiring
	}
	s.Expires, s.GossipKeys = first.NotAfter, h.gossip.fingerprints()
	if h.gossipErr != nil {
		s.Alarm = gossipFile + " has changed, but the old keys stay in use: " + h.gossipErr.Error()
	}
	// One that is made to last a day is not about to expire all its life.
	if time.Until(s.Expires) < min(alarmBefore, s.Expires.Sub(first.NotBefore)/5) {
		s.Alarm = fmt.Sprintf("the certificate %q expires at %s (replace it)", first.Subject.CommonName, s.Expires.Format(time.RFC3339))
	}
	if trouble := k.trouble.Load(); trouble != nil {
		s.Alarm = *trouble
	}
	return s
}
