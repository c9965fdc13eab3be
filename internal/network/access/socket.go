package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// AdminDir is the subdirectory of a member's data directory that holds the operator's socket.
	AdminDir   = "admin"
	socketFile = "admin.sock"
	// maxSocketPath is the longest path of a socket that every system takes.
	maxSocketPath = 100

	// ThisMember is the address, behind the operator's socket, of the member that has it.
	ThisMember = "admin.sock:0"
)

// ListenAdmin opens the operator's socket in a directory that only its owner can access. The caller
// must hold the lock on the data directory, so an existing socket is stale and is removed.
func ListenAdmin(ctx context.Context, dir string) (l net.Listener, err error) {
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o700), os.RemoveAll(filepath.Join(dir, socketFile))); err != nil {
		return nil, err
	}
	err = atSocket(dir, func(path string) (err error) {
		if l, err = new(net.ListenConfig).Listen(ctx, "unix", path); err == nil {
			l.(*net.UnixListener).SetUnlinkOnClose(path == filepath.Join(dir, socketFile))
		}
		return err
	})
	return l, err
}

// atSocket calls use with a path to the socket that is short enough.
func atSocket(dir string, use func(path string) error) error {
	if path := filepath.Join(dir, socketFile); len(path) <= maxSocketPath || runtime.GOOS != "linux" {
		return use(path)
	}
	dirFile, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer dirFile.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", dirFile.Fd(), socketFile))
}

// AdminDialer reaches every member as the operator, through the one that has a data directory. A
// connection begins with the address that is meant, behind its length in one byte.
func AdminDialer(data string) wire.Dialer {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		var nc net.Conn
		err := atSocket(filepath.Join(data, AdminDir), func(path string) (err error) {
			nc, err = new(net.Dialer).DialContext(ctx, "unix", path)
			return err
		})
		if err != nil {
			return nil, err
		}
		defer context.AfterFunc(ctx, func() { nc.Close() })()
		if _, err = nc.Write(append([]byte{byte(len(addr))}, addr...)); err == nil {
			_, err = io.ReadFull(nc, make([]byte, 1))
		}
		if err != nil {
			nc.Close()
			return nil, fmt.Errorf("the member in %s does not reach %s: %w", data, addr, err)
		}
		return nc, nil
	}
}

// AcceptAdmin is the other end of AdminDialer. It confirms the connection if reach succeeds.
func AcceptAdmin(nc net.Conn, reach func(addr string) error) error {
	var b [256]byte
	if _, err := io.ReadFull(nc, b[:1]); err != nil {
		return err
	}
	addr := b[1:][:b[0]]
	if _, err := io.ReadFull(nc, addr); err != nil {
		return err
	}
	if err := reach(string(addr)); err != nil {
		return err
	}
	_, err := nc.Write([]byte{0})
	return err
}
