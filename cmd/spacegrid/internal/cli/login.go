package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// adminVariable is the environment variable that stands in for --admin.
const adminVariable = "SPACEGRID_ADMIN"

// completeAdmin points the command at the operator's socket, if that is what it is to use.
func (f *Flags) completeAdmin(addrGiven bool) error {
	named := addrGiven || f.login.Named()
	switch {
	case f.admin != "" && named:
		return Usagef("--admin takes the place of --addr and of a login")
	case f.admin == "" && !named:
		f.admin = os.Getenv(adminVariable)
	}
	if f.admin != "" {
		f.Addrs = []string{access.ThisMember}
	}
	return nil
}

// Dialer returns how the flags say that members are reached: plainly, with a login, or through
// the operator's socket.
func (a *App) Dialer() (wire.Dialer, error) {
	if dir := a.Flags.admin; dir != "" {
		if _, err := os.ReadDir(filepath.Join(dir, access.AdminDir)); err != nil {
			return nil, Usagef("--admin needs the data directory of a member of a secured grid, and must be run by that directory's owner: %w", err)
		}
		return access.AdminDialer(dir), nil
	}
	dial, _, err := a.Flags.login.Dialer()
	if err != nil {
		return nil, Usagef("%w", err)
	}
	return dial, nil
}

// Administer sends a request about users or certificates to the first member that can be reached,
// whether or not it has a cluster yet.
func (a *App) Administer(ctx context.Context, q access.Request) (answer access.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
	defer cancel()
	conn, err := a.connectToOne(ctx)
	if err != nil {
		return answer, err
	}
	defer conn.Close()
	b, err := json.Marshal(access.Envelope{Do: access.Do, Request: q})
	if err == nil {
		b, err = cluster.NewRemote(conn).Operate(ctx, b)
	}
	if err == nil {
		err = json.Unmarshal(b, &answer)
	}
	if len(answer.Unreached) > 0 {
		a.Notef("not confirmed by %s: a member that is cut off serves no users, and learns of the change when it is back", strings.Join(answer.Unreached, ", "))
	}
	return answer, err
}

// connectToOne returns a connection on which a member has answered.
func (a *App) connectToOne(ctx context.Context) (*wire.Conn, error) {
	dial, err := a.Dialer()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, RefusedFor)
	defer cancel()
	for {
		for _, addr := range a.Flags.Addrs {
			if wrong := wire.Identify(ctx, dial, addr); wrong != nil {
				return nil, wrong
			}
			var conn *wire.Conn
			if conn, err = wire.Connect(ctx, dial, addr, wire.PurposeRequests, 0); err != nil {
				continue
			}
			if err = conn.Ping(ctx); err == nil {
				return conn, nil
			}
			conn.Close()
		}
		if !backoff.Pause(ctx, backoff.Max) {
			return nil, fmt.Errorf("%w: %w", grid.ErrUnavailable, err)
		}
	}
}

// rejected reports whether a member and this program have not accepted each other.
func rejected(err error) bool {
	_, is := errors.AsType[*wire.RejectedError](err)
	return is
}
