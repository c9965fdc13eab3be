package cert

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
)

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// expiringOf returns the certificate whose expiry ends the last of several verified chains. A chain
// ends with its first certificate to expire, and a peer accepts any chain that is still valid.
func expiringOf(chains [][]*x509.Certificate) *x509.Certificate {
	ends := make([]*x509.Certificate, len(chains))
	for i, chain := range chains {
		ends[i] = slices.MinFunc(chain, byExpiry)
	}
	return slices.MaxFunc(ends, byExpiry)
}

// presentedChain returns a leaf and those of its issuers that are sent with it. It stands in for
// verification where only the clients know the roots. A root that is sent along is left out,
// because clients use their own copy.
func presentedChain(pair *tls.Certificate) ([]*x509.Certificate, error) {
	others, err := x509.ParseCertificates(bytes.Join(pair.Certificate[1:], nil))
	if err != nil {
		return nil, err
	}
	others = slices.DeleteFunc(others, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, c.RawIssuer) })
	slices.SortFunc(others, func(a, b *x509.Certificate) int { return byExpiry(b, a) })
	for chain := []*x509.Certificate{pair.Leaf}; ; {
		last := chain[len(chain)-1]
		at := slices.IndexFunc(others, func(c *x509.Certificate) bool { return last.CheckSignatureFrom(c) == nil })
		if at < 0 {
			return chain, nil
		}
		chain = append(chain, others[at])
		others = slices.Delete(others, at, at+1)
	}
}

// shareAuthority reports whether two lists have a trust anchor in common. An anchor is a name and a
// key (RFC 5280, section 6.1.1), so a renewed certificate is the same authority.
func shareAuthority(a, b []*x509.Certificate) bool {
	return slices.ContainsFunc(a, func(x *x509.Certificate) bool {
		return slices.ContainsFunc(b, func(y *x509.Certificate) bool {
			return bytes.Equal(x.RawSubject, y.RawSubject) && bytes.Equal(x.RawSubjectPublicKeyInfo, y.RawSubjectPublicKeyInfo)
		})
	})
}
