package serve

import (
	"context"
	"log/slog"
	"net"
	"os"
	"time"
)

// systemdReady says that the ports are open. It never waits for other members, because the first of
// them would block its own systemctl start.
const systemdReady = "READY=1"

// notifyTimeout bounds a write to a service manager that does not read its socket.
const notifyTimeout = time.Second

// notifySystemd sends a state to the service manager, if there is one, as sd_notify(3) does.
func notifySystemd(state string, log *slog.Logger) {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err == nil {
		if err = conn.SetWriteDeadline(time.Now().Add(notifyTimeout)); err == nil {
			_, err = conn.Write([]byte(state))
		}
		_ = conn.Close() // the datagram has been sent
	}
	if err != nil {
		log.Warn("cannot notify systemd", "state", state, "err", err)
	}
}

// notifyStopping sends STOPPING=1 when ctx ends. finish waits for that if it has begun.
func notifyStopping(ctx context.Context, log *slog.Logger) (finish func()) {
	sent := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(sent)
		notifySystemd("STOPPING=1", log)
	})
	return func() {
		if !cancel() {
			<-sent
		}
	}
}
