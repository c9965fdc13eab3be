package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// backupEnvPrefix begins the names of the variables that a backup of a secured grid may refer to.
const backupEnvPrefix = "BACKUP_"

// errRestore ends a member whose restore has failed.
var errRestore = errors.New("nothing was restored")

// backupFlags are the flags of a member about backups.
type backupFlags struct {
	from, to, dir string
	stop          context.CancelCauseFunc // ends the member
}

func (b *backupFlags) register(p *pflag.FlagSet) {
	p.StringVar(&b.from, "restore-from", "", "URL of a backup from which to form the cluster if no member has data; give it to all members")
	p.StringVar(&b.to, "restore-to", "", "time to restore, with a zone, such as 2026-12-29T11:47:00Z (default: the latest)")
	p.StringVar(&b.dir, "backup-dir", "", "directory under which a secured grid may write backups to file:// URLs")
}

// check refuses flags that cannot work. The time is checked by the restore, whose refusal lists the spans.
func (b *backupFlags) check(dataDir string) error {
	switch {
	case b.from == "" && b.to != "":
		return usagef("--restore-to needs --restore-from")
	case b.from == "":
		return nil
	case dataDir == "":
		return usagef("--restore-from needs a data directory: --dir")
	}
	if err := location.Check(b.from); err != nil {
		return usagef("--restore-from: %w", err)
	}
	return nil
}

// untilRestoreFails returns a context that a failed restore ends, and a function that returns that failure.
func (b *backupFlags) untilRestoreFails(ctx context.Context) (context.Context, func() error) {
	ctx, b.stop = context.WithCancelCause(ctx)
	return ctx, func() error {
		b.stop(nil)
		if err := context.Cause(ctx); errors.Is(err, errRestore) {
			return err
		}
		return nil
	}
}

// hostBackups returns what the member needs for backups.
func (p *Process) hostBackups(log *slog.Logger) schedule.Hooks {
	own := location.Opener{Secrets: broker.Secrets{LookupEnv: os.LookupEnv}}
	h := schedule.Hooks{Open: own.Open}
	if p.Config.Security != nil {
		// Users define backups, so they must not make the member read or write what they choose.
		limited := own
		limited.Secrets.EnvPrefix = backupEnvPrefix
		limited.Secrets.AllowFile = onlyBelow(cmp.Or(p.security.secretsDir, filepath.Join(p.Config.Dir, "secrets")), "reads secrets", "--secrets-dir")
		limited.AllowDir = onlyBelow(p.backups.dir, "writes backups", "--backup-dir")
		h.Open = limited.Open
	}
	// A member that has become a standby may still have the --restore-from of its first start, which must not make it serve.
	if p.backups.from != "" && !p.site.known.follows() {
		h.OpenRestored = func() (*repo.Repository, error) { return own.Open(p.backups.from) }
	} else {
		h.OpenRestored, h.OfSite = p.site.followed(own.Open, h.Open), true
	}
	if open := h.OpenRestored; open != nil {
		h.OpenRestored = func() (*repo.Repository, error) {
			r, err := open()
			if err != nil {
				return nil, err
			}
			return r.WithMemory(p.memory), nil
		}
		h.Restore = func(ctx context.Context, s *store.Store) error {
			err := p.restore(ctx, &h, s, log)
			if err != nil && ctx.Err() == nil {
				flag := "--restore-from"
				if h.OfSite {
					flag = "--standby-of"
				}
				p.backups.stop(fmt.Errorf("%s: %w: %w", flag, errRestore, err))
				<-ctx.Done() // so that the member does not try again while it stops
			}
			return err
		}
	}
	return h
}

func (p *Process) restore(ctx context.Context, h *schedule.Hooks, s *store.Store, log *slog.Logger) error {
	r, err := h.OpenRestored()
	if err != nil {
		return err
	}
	if h.OfSite {
		return p.site.refuseEmptyCluster(ctx, r)
	}
	log.Info("no member has data, so a backup is restored", "from", r.Place)
	began := time.Now()
	at, err := r.Restore(ctx, s, repo.RestoreOptions{To: p.backups.to, Now: time.Now, Unsecured: p.Config.Security == nil})
	if err == nil {
		log.Info("the backup is restored; its sinks, readers and backups are paused", "to", at.UTC().Format(repo.TimeFormat), "took", time.Since(began))
	}
	return err
}

// onlyBelow returns a test for the paths under root, which refuses all if root is empty. It compares only
// names, so the result does not reveal which files exist.
func onlyBelow(root, does, flag string) func(path string) error {
	return func(path string) error {
		if root == "" {
			return fmt.Errorf("a secured grid %s only below the directory that its members were given with %s", does, flag)
		}
		if !sinkkinds.Below(root, path) {
			return fmt.Errorf("a secured grid %s only below %s (use that directory, or start the members with %s)", does, root, flag)
		}
		return nil
	}
}
