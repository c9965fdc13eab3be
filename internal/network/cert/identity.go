package cert

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Role is what a process is to its grid.
type Role string

// The roles that certificates name.
const (
	Member Role = "member"
	Writer Role = "writer"
)

const scheme = "spacegrid"

// Identity names the holder of a certificate.
type Identity struct {
	Role    Role   `json:"role"`
	Cluster string `json:"cluster"`
	Name    string `json:"name"`
}

func (id Identity) uri() *url.URL {
	return &url.URL{Scheme: scheme, Host: string(id.Role), Path: "/" + id.Cluster + "/" + id.Name}
}

// identityOf returns the one identity that a certificate names.
func identityOf(c *x509.Certificate) (Identity, error) {
	uris := slices.DeleteFunc(slices.Clone(c.URIs), func(u *url.URL) bool { return u.Scheme != scheme })
	if len(uris) == 1 {
		path := uris[0].Path
		if cut := strings.LastIndexByte(path, '/'); cut > 1 && cut < len(path)-1 {
			return Identity{Role: Role(uris[0].Host), Cluster: path[1:cut], Name: path[cut+1:]}, nil
		}
	}
	return Identity{}, errors.New("the certificate has no role in a grid (it needs one URI such as spacegrid://member/CLUSTER/NAME; clients log in with a password or a token)")
}

// verify validates a certificate chain and returns its identity, which must match want. An empty
// cluster or name in want matches any.
func verify(chain []*x509.Certificate, o x509.VerifyOptions, want Identity) (Identity, error) {
	if len(chain) == 0 {
		return Identity{}, fmt.Errorf("no certificate was shown (a %s gets one with a join token)", want.Role)
	}
	o.Intermediates = poolOf(chain[1:])
	if _, err := chain[0].Verify(o); err != nil {
		return Identity{}, explain(err)
	}
	id, err := identityOf(chain[0])
	if err != nil {
		return Identity{}, err
	}
	want.Cluster, want.Name = cmp.Or(want.Cluster, id.Cluster), cmp.Or(want.Name, id.Name)
	if id != want {
		return Identity{}, fmt.Errorf("the certificate is for %s, not for %s (check the address, --name and --cluster)", id.uri(), want.uri())
	}
	return id, nil
}

// explain adds what to do about a certificate that does not verify.
func explain(err error) error {
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return fmt.Errorf("%w (compare the clocks of the machines; if they are right, replace the certificate)", err)
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Errorf("%w (use one of those names, or start the member with --allow-host NAME)", err)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("%w (both ends need the %s of the same grid)", err, AuthorityFile)
	}
	return err
}

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}
