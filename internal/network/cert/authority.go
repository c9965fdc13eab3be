package cert

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"
)

const (
	day           = 24 * time.Hour
	authorityLife = 3650 * day
	leafLife      = 90 * day
	renewBefore   = 30 * day // its end
	alarmBefore   = 14 * day // the end of any certificate
	// clockSlack is how long before it was made a certificate holds: clocks may be so far apart.
	clockSlack = day

	gossipKeyBytes = 32
)

// authority signs certificates.
type authority struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
}

// NewAuthority creates a certificate authority and a gossip key for a new secured grid in dir. It
// fails if dir already has an authority.
func NewAuthority(dir string) error {
	if Present(dir) {
		return fmt.Errorf("cert: %s has an authority already (name another directory)", dir)
	}
	key, keyPEM, err := newKey()
	if err != nil {
		return err
	}
	now := time.Now()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Spacegrid authority " + rand.Text()[:8]},
		NotBefore: now.Add(-clockSlack), NotAfter: now.Add(authorityLife),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return fmt.Errorf("cert: make an authority: %w", err)
	}
	gossip := make([]byte, gossipKeyBytes)
	rand.Read(gossip)
	return files{AuthorityFile: certPEM(der), authorityKeyFile: keyPEM, gossipFile: base64.StdEncoding.EncodeToString(gossip) + "\n"}.write(dir)
}

// authorityOf finds the authority that a key belongs to; after a renewal, the one that expires last.
func authorityOf(roots []*x509.Certificate, keyPEM string) (*authority, error) {
	for _, c := range slices.Backward(slices.SortedFunc(slices.Values(roots), byExpiry)) {
		if pair, err := tls.X509KeyPair([]byte(certPEM(c.Raw)), []byte(keyPEM)); err == nil {
			return &authority{c, pair.PrivateKey}, nil
		}
	}
	return nil, fmt.Errorf("%s is missing or is not the key of %s (copy it from another member, or join again with a token)", authorityKeyFile, AuthorityFile)
}

// sign returns a certificate, followed by that of the authority, as PEM.
func (a *authority) sign(id Identity, hosts []string, key crypto.PublicKey, now time.Time) (string, error) {
	template := &x509.Certificate{
		// With a blank in it, no client takes the common name for that of a host.
		Subject:   pkix.Name{CommonName: "Spacegrid " + string(id.Role)},
		NotBefore: now.Add(-clockSlack), NotAfter: now.Add(leafLife), URIs: []*url.URL{id.uri()},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key, a.key)
	if err != nil {
		return "", fmt.Errorf("sign a certificate: %w", err)
	}
	return certPEM(der) + certPEM(a.cert.Raw), nil
}

// newKey returns a key of the kind that every TLS client takes, and its PEM.
func newKey() (*ecdsa.PrivateKey, string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return key, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), err
}

func certPEM(der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// parseCerts returns the certificates in a text, at least one. It skips other PEM blocks, such as
// keys and their parameters.
func parseCerts(text string) (certs []*x509.Certificate, err error) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, errors.New("there is no certificate in PEM form")
	}
	return certs, nil
}
