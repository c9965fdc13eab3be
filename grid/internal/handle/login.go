package handle

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Login holds a client's credentials for a secured grid:
//
//	login := grid.Login{CAFile: "ca.crt", Token: os.Getenv("SPACEGRID_TOKEN")}
//	g, err := grid.DialWith(ctx, login.Dial, "10.0.0.1:7381")
type Login struct {
	// Set either User and Password, or Token.
	User, Password, Token string
	// CAFile is a PEM file with the grid's certificate authority: a copy of a member's certs/ca.crt.
	// It is read for every connection. If empty, the system's roots are used.
	CAFile string
}

// Dial opens a TLS connection to a member and logs in. Pass it to DialWith. It blocks until the
// handshake is done or ctx ends, and returns ErrLogin if the member rejects the credentials. They
// are sent only if the member's certificate names the host of addr.
func (l Login) Dial(ctx context.Context, addr string) (net.Conn, error) {
	var roots *x509.CertPool
	if l.CAFile != "" {
		roots = x509.NewCertPool()
		text, err := os.ReadFile(l.CAFile)
		if err == nil && !roots.AppendCertsFromPEM(text) {
			err = fmt.Errorf("%s has no certificate in PEM form (copy certs/ca.crt from the data directory of a member)", l.CAFile)
		}
		if err != nil {
			return nil, &wire.RejectedError{Addr: addr, Reason: err}
		}
	}
	dial, err := wire.TCPDialer("")
	if err != nil {
		return nil, err
	}
	nc, err := cert.LoginDialer(dial, roots, l.User, cmp.Or(l.Token, l.Password))(ctx, addr)
	if rejected, ok := errors.AsType[*wire.RejectedError](err); ok && errors.Is(err, cert.ErrRefused) {
		rejected.Reason = &access.Error{Kind: access.ErrLogin, Reason: rejected.Reason.Error()}
	}
	return nc, err
}
