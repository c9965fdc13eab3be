package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// standbyEvery is how often a member that has left asks whether it is wanted again, and
	// standbyTimeout bounds one such question.
	standbyEvery   = time.Second
	standbyTimeout = 5 * time.Second
	// standbyLost is how long the known addresses may fail before the cluster is looked for by gossip.
	standbyLost = 15 * time.Second

	// leftPrefix and leftLayout name the subdirectories with the data of earlier memberships, so that
	// they sort by age. keptLeft is how many are kept.
	leftPrefix = "left-"
	leftLayout = "20060102T150405Z"
	keptLeft   = 2
)

// standby is a member that has left its cluster and waits to be wanted again. It polls the cluster as
// a client, and does not gossip, so it has no part in elections or in a cold start. Nothing about it
// is persisted: after a restart, the cluster tells the member again that it was removed.
type standby struct {
	name    string
	cluster cluster.ClusterID
	addrs   []string     // the peer addresses of the members
	certs   *cert.Keeper // nil in an open grid
}

func newStandby(g *grid.Grid) *standby {
	s := &standby{name: string(g.Node().Name()), cluster: engine.Router(g).State().Cluster, addrs: g.Node().PeerAddrs()}
	if engine.Gate(g) != nil {
		s.certs = engine.Gate(g).Certs()
	}
	return s
}

// standBy follows a run of the member that ended with err. If the member has left and is to wait, it
// answers probes until ctx ends or the member is wanted again, and then restarts the program.
func (p *Process) standBy(ctx context.Context, err error) error {
	s := p.departure.standby
	if s == nil || err != nil || ctx.Err() != nil {
		return err
	}
	dial, err := wire.TCPDialer(p.Config.Source)
	if err != nil {
		return err
	}
	waiting, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	if s.certs != nil {
		dial = s.certs.Dialer(cert.Member)
		running.Go(func() { s.certs.Run(waiting) })
	}
	if err := p.serveProbes(waiting, &running, answerLeft); err != nil {
		return err
	}
	p.notef("member %s has left its cluster, and waits until spacegrid scale to asks for it again", s.name)
	wanted := s.await(ctx, dial)
	switch {
	case ctx.Err() != nil:
		return nil
	case wanted:
		p.notef("member %s is wanted again, and joins as a new member", s.name)
		if err := p.setAside(time.Now()); err != nil {
			return fmt.Errorf("set the old data aside: %w", err)
		}
	default:
		p.notef("no member answers at %v: looking for the cluster at --join", s.addrs)
	}
	return restart()
}

// answerLeft answers as alive and not ready.
func answerLeft(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/readyz" && answerProbe(w, r) {
		return
	}
	http.Error(w, "[-] member failed: it has left its cluster, and waits for spacegrid scale to\nnot ready", http.StatusServiceUnavailable)
}

// serveProbes serves the HTTP port without a grid until ctx ends. Its goroutines join wg.
func (p *Process) serveProbes(ctx context.Context, wg *sync.WaitGroup, answer http.HandlerFunc) error {
	ports, err := listenPorts("", p.Config.HTTP)
	if err != nil || ports.webListener == nil {
		return err
	}
	ports.secure(p.security.portTLS)
	server := &http.Server{
		ReadHeaderTimeout: startupHeaderTimeout, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		Handler: answer,
	}
	server.SetKeepAlivesEnabled(false)
	wg.Go(func() { _ = server.Serve(limitStartup(ports.webListener)) }) // if it fails, so does the liveness probe
	wg.Go(func() {
		<-ctx.Done()
		_ = server.Close() // its listener has nothing to report
	})
	return nil
}

// await polls the cluster, and returns true once it asks for this member. It returns false when ctx
// ends, or after standbyLost without an answer.
func (s *standby) await(ctx context.Context, dial wire.Dialer) bool {
	for heard := time.Now(); time.Since(heard) < standbyLost; {
		wanted, err := s.ask(ctx, dial)
		if err == nil {
			heard = time.Now()
		}
		if wanted || !backoff.Pause(ctx, standbyEvery) {
			return wanted
		}
	}
	return false
}

// ask reports whether the cluster asks for this member, and updates the addresses of its members.
func (s *standby) ask(ctx context.Context, dial wire.Dialer) (wanted bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, standbyTimeout)
	defer cancel()
	g, err := grid.DialWith(ctx, dial, s.addrs...)
	if err != nil {
		return false, err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	if engine.Router(g).State().Cluster != s.cluster {
		return false, errors.New("another cluster answers")
	}
	status, err := manage.Status(ctx, g)
	if err != nil {
		return false, err
	}
	s.addrs = nil
	for _, m := range g.Members() {
		s.addrs = append(s.addrs, m.Peer)
	}
	return status.Target != nil && slices.Contains(status.Target.Awaited, s.name), nil
}

// setAside moves the store and the logs into a subdirectory, because the data directory may be a mount
// point, and its certificates and secrets are still needed. It deletes all but the newest keptLeft such
// subdirectories.
func (p *Process) setAside(now time.Time) error {
	dir := p.Config.Dir
	if dir == "" {
		return nil
	}
	if err := p.pruneLeft(); err != nil {
		return err
	}
	aside := filepath.Join(dir, leftPrefix+now.UTC().Format(leftLayout))
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	// The logs hold the member's identity, so they go last: after a crash in between, it is still the
	// member that has left, and tries again.
	for _, name := range []string{"store", "raft"} {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(aside, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := folder.Sync(nil, dir); err != nil {
			return err
		}
	}
	p.notef("its old data is in %s, which can be deleted", aside)
	return nil
}

// pruneLeft makes room for one more subdirectory with old data.
func (p *Process) pruneLeft() error {
	entries, err := os.ReadDir(p.Config.Dir)
	if err != nil {
		return err
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		_, err := time.Parse(leftPrefix+leftLayout, e.Name())
		return err != nil
	})
	for ; len(entries) >= keptLeft; entries = entries[1:] {
		oldest := filepath.Join(p.Config.Dir, entries[0].Name())
		p.notef("deleting %s: only the data of the last %d memberships is kept", oldest, keptLeft)
		if err := os.RemoveAll(oldest); err != nil {
			return err
		}
	}
	return nil
}

// restart replaces the process with a new run of its program, under the same process ID. Reopening the
// grid would not do: a processing unit can be deployed only once.
func restart() error {
	program, err := os.Executable()
	if err == nil {
		err = syscall.Exec(program, os.Args, os.Environ()) //nolint:gosec // it is this program, with its own arguments
	}
	return fmt.Errorf("restart the member: %w (start it again)", err)
}
