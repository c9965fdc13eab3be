package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/backup/site"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// followUntilPrimary runs before the grid opens. If the member belongs to a site and has no data, it follows the backup until that
// site is the primary, or ctx ends. Only its HTTP port is open meanwhile, so that clients try another address at once.
func (p *Process) followUntilPrimary(ctx context.Context) (err error) {
	if p.Config.Dir == "" {
		return nil
	}
	if p.site.known, err = readKnownSite(p.Config.Dir); err != nil || p.site.standbyOf == "" && p.site.known.URL == "" {
		return err
	}
	log, err := p.newLogger(p.Out)
	if err != nil {
		return err
	}
	if err := p.setAsideIfReleased(ctx, log); err != nil {
		return err
	}
	h := p.hostBackups(log)
	if !h.OfSite {
		return nil
	}
	if _, err := os.Stat(filepath.Join(p.Config.Dir, "raft")); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := folder.MakePrivate(nil, p.Config.Dir); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	sizes := budget.SizesFor(p.applyMemoryLimit(ctx, log), 0)
	s, err := store.Open(store.Config{
		Dir: filepath.Join(p.Config.Dir, "store"), Logger: log, OnFatal: p.fatal, MemTableBytes: uint64(sizes.StoreMemTable), CacheBytes: sizes.StoreCache,
	})
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	empty, err := belongsToNobody(s)
	if err == nil && empty {
		err = p.follow(ctx, &h, s, log.With("site", p.site.siteName()))
	}
	return errors.Join(err, s.Close())
}

// belongsToNobody reports whether a store is new, or has only what an earlier run has followed.
func belongsToNobody(s *store.Store) (bool, error) {
	owner, err := s.Owner()
	if err != nil || owner != store.Member {
		return owner == store.Nobody, err
	}
	account, err := s.Meta(store.MetaCluster)
	return string(account) == backup.Unfinished, err
}

func (p *Process) follow(ctx context.Context, h *schedule.Hooks, s *store.Store, log *slog.Logger) error {
	r, err := h.OpenRestored()
	if err != nil {
		return fmt.Errorf("the backup to follow: %w", err)
	}
	OutliveReaders()
	c := site.Config{
		Repository: r, Store: s, Site: p.site.siteName(), Member: p.standbyName(), Expect: p.Config.Expect, Wall: p.Config.Wall, Logger: log,
		Check: func(a *backup.Account) error { return p.checkAccount(h, a) },
	}
	if c.Wall == nil {
		c.Wall = time.Now
	}
	member := site.NewStandby(c)
	if p.Config.Security != nil {
		if err := p.useCertsEarly(ctx, log); err != nil {
			return err
		}
	}
	probing, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	if err := p.serveProbes(probing, &running, func(w http.ResponseWriter, r *http.Request) { answerStandby(w, r, member) }); err != nil {
		return err
	}
	notifySystemd(systemdReady, log)
	p.notef("standby  site %s  of %s  http %s", c.Site, r.Place, orNone(p.Config.HTTP))
	primary, err := member.Run(ctx)
	switch {
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, repo.ErrBegun):
		p.notef("site %s is the primary: this member joins its other members", c.Site)
		return nil
	case err == nil:
		p.notef("site %s is the primary in generation %d, and starts", c.Site, primary.Generation)
	}
	return err
}

// standbyName returns the name under which the member reports. Without --name, the grid generates one only when it opens.
func (p *Process) standbyName() string {
	host, _ := os.Hostname()                         // it may stay empty
	_, port, _ := net.SplitHostPort(p.Config.Listen) // complete has checked it
	return cmp.Or(p.Config.Name, host+"-"+port)
}

// checkAccount returns why this member could not serve a grid.
func (p *Process) checkAccount(h *schedule.Hooks, a *backup.Account) error {
	if a.Secured() && p.Config.Security == nil {
		return errors.New("the grid is secured, and this member is not (start it with --certs of the same authority)")
	}
	all := schedule.ParseSettings(a.Backups()).Backups
	if i := schedule.WithSite(all); i >= 0 {
		if _, err := h.Open(all[i].To); err != nil {
			return fmt.Errorf("it could not continue backup %s: %w", all[i].Name, err)
		}
	}
	return nil
}

// answerStandby serves the HTTP port of a standby. It is ready, so that a rolling update goes on, but it is no primary.
func answerStandby(w http.ResponseWriter, r *http.Request, member *site.Standby) {
	switch r.URL.Path {
	case "/healthz":
		fmt.Fprintln(w, "ok")
	case "/readyz":
		fmt.Fprintln(w, "ready")
	case "/metrics":
		writeStandbyMetrics(w, member)
	default:
		w.Header().Set("Retry-After", "1")
		const advice = "send requests to the primary, which spacegrid site status --from URL names"
		http.Error(w, "[-] primary failed: site "+member.Site+" is a standby; "+advice+"\nnot ready", http.StatusServiceUnavailable)
	}
}

func writeStandbyMetrics(w http.ResponseWriter, member *site.Standby) {
	p, behind := member.Progress(), 0
	stored, applied := member.Lags()
	if p.Trouble != "" || applied > site.BehindAfter {
		behind = 1
	}
	writeBuildInfo(w)
	gauge := func(name, label, of string, value any) {
		fmt.Fprintf(w, "# TYPE spacegrid_%s gauge\nspacegrid_%[1]s{%s=%q} %v\n", name, label, of, value)
	}
	gauge("site_primary", "site", p.Site, 0)
	gauge("site_generation", "site", p.Site, p.Generation)
	gauge("site_stored_lag_seconds", "site", p.Site, stored.Seconds())
	gauge("site_applied_lag_seconds", "site", p.Site, applied.Seconds())
	gauge("alarm", "name", "standby-behind", behind)
}
