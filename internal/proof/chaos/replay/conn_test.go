//go:build proof

package replay

import (
	"bufio"
	"fmt"
	"net"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/respclient"
)

// patience limits every wait. Nothing comes near it on a machine that is merely busy.
const patience = 3 * time.Minute

type reply = respclient.Reply

// conn is a connection to a Redis port.
type conn struct {
	net.Conn
	in *bufio.Reader
}

func newConn(c net.Conn) *conn { return &conn{c, bufio.NewReaderSize(c, 8<<10)} }

// send sends a pipeline and returns a reply for each command, also after an error, which closes the connection.
func (c *conn) send(commands ...[]string) ([]reply, error) {
	c.SetDeadline(time.Now().Add(patience))
	replies, err := respclient.Exchange(c.Conn, c.in, commands...)
	return append(replies, make([]reply, len(commands)-len(replies))...), err
}

// run is send for commands that must all succeed.
func (c *conn) run(commands ...[]string) ([]reply, error) {
	replies, err := c.send(commands...)
	for i, r := range replies {
		if r.Failed() {
			return replies, fmt.Errorf("%s: %s", commands[i][0], r.Text)
		}
	}
	return replies, err
}
