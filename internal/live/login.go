package live

import (
	"cmp"
	"context"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// logIn authenticates the connection with the credentials in hello, or else those of the HTTP
// handshake. The connection is closed when the login ends. Errors are of type *closeError.
func (c *socket) logIn(hello *clientFrame) (err error) {
	user, secret := c.in.user, c.in.secret
	c.in.user, c.in.secret = "", ""
	gate := engine.Gate(c.server.grid)
	if gate == nil || c.page != nil { // a page has the rights of the program, within its selection
		return nil
	}
	if said := cmp.Or(hello.Token, hello.Password); said != "" {
		user, secret = hello.User, said
	}
	if secret == "" {
		return closeErrorf(closeLogin, "the grid is secured: send user and password, or token, in hello")
	}
	switch c.who, err = gate.Login(c.server.ctx, user, secret, access.Origin{Door: "websocket", Addr: c.remote}); {
	case access.Refused(err):
		return closeErrorf(closeLogin, "%v", err)
	case err != nil:
		return closeErrorf(closeDrain, "this member cannot check a login now: use another one")
	}
	_, c.in.logOut = c.who.While(context.Background(), func() error {
		if err := c.who.Ended(); err != nil {
			c.finish(closeErrorf(closeLogin, "%v", err))
		} else if c.who.Pass().Err != nil {
			c.finish(closeErrorf(closeDrain, "this member is cut off from the others: use another one"))
		}
		return nil
	})
	return nil
}
