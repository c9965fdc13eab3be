//go:build proof

package drills

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// closed starts the first member as a closed grid. Commands and requests log in as its administrator.
func (s *stage) closed(flags ...string) *stage {
	m := s.Member(0)
	s.must(m.Start(append(flags, "--secure")...))
	s.await(time.Minute, func() error { return s.get(s.url(0, "/readyz"), nil) })
	s.t.Setenv("SPACEGRID_TOKEN", strings.TrimSpace(s.run("spacegrid user add root admin --admin m1/data 2>/dev/null")))
	s.t.Setenv("SPACEGRID_CA", filepath.Join(m.Dir(), "certs", "ca.crt"))
	return s
}

// expiring gives the ports of a closed member a certificate that has three days left.
func expiring(t *testing.T) trouble {
	const day = 24 * time.Hour
	s := plan(t, 1)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s.must(err)
	issue := func(left time.Duration) string {
		c := &x509.Certificate{Subject: pkix.Name{CommonName: "shop"}, NotBefore: time.Now().Add(left - 90*day), NotAfter: time.Now().Add(left)}
		der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
		s.must(err)
		return s.write("tls.crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	s.must(err)
	s.closed("--tls-cert", issue(3*day), "--tls-key", s.write("tls.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
	if said := s.run("unset SPACEGRID_TOKEN SPACEGRID_CA; spacegrid doctor --admin m1/data || true"); !strings.Contains(said, "cert status --admin m1/data\n") {
		t.Errorf("the advice does not log in as doctor did: %s", said)
	}
	return trouble{s, "member m1", func() {
		issue(89 * day)
		time.Sleep(3 * time.Second) // until it is read
	}}
}
