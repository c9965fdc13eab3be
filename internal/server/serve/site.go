package serve

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
)

// siteFile holds a knownSite in the data directory.
const siteFile = "site.json"

// siteFlags holds the flags of a member about sites, and the state derived from them.
type siteFlags struct {
	name, standbyOf string

	known    knownSite // as it was when the member opened, or was released
	released bool      // the member has stopped in order to become a standby
}

// knownSite is what a member has learned of its site from the grid. With it, a member needs no flags to become a standby, and no
// quorum to find out that the rest of its site has done so.
type knownSite struct {
	Name string `json:"site"`
	URL  string `json:"url"`
	// Data is the generation that the data directory belongs to. It is zero at a standby.
	Data repo.TailID `json:"data,omitzero"`
}

func (s *siteFlags) register(p *pflag.FlagSet) {
	p.StringVar(&s.name, "site", "", "name of this member's site; see spacegrid site --help")
	p.StringVar(&s.standbyOf, "standby-of", "", "URL of a backup that a member without data follows until its --site is promoted")
}

// checkSite refuses flags that cannot work.
func (f *Flags) checkSite() error {
	s := &f.site
	if s.name != "" {
		if err := schedule.CheckSite(s.name); err != nil {
			return usagef("--site: %w", err)
		}
	}
	switch {
	case s.standbyOf == "":
		return nil
	case s.name == "":
		return usagef("--standby-of needs the name of this site: --site")
	case f.Config.Dir == "":
		return usagef("--standby-of needs a data directory: --dir")
	case f.backups.from != "":
		return usagef("--standby-of and --restore-from exclude each other")
	case f.security.createsCA && !f.security.secure:
		return usagef("a standby beyond loopback needs certificates of the primary's authority: --certs")
	}
	if err := location.Check(s.standbyOf); err != nil {
		return usagef("--standby-of: %w", err)
	}
	return nil
}

// followed returns the function that opens the backup to follow, or nil if there is none. A URL from the command line is trusted,
// and one from the grid is not.
func (s *siteFlags) followed(trusted, limited func(url string) (*repo.Repository, error)) func() (*repo.Repository, error) {
	open, url := trusted, s.standbyOf
	if url == "" {
		open, url = limited, s.known.URL
	}
	if url == "" {
		return nil
	}
	return func() (*repo.Repository, error) { return open(url) }
}

// siteName returns the name under which the member follows.
func (s *siteFlags) siteName() string {
	if s.standbyOf != "" {
		return s.name
	}
	return cmp.Or(s.known.Name, s.name)
}

// refuseEmptyCluster says why members without data form no cluster. A restore that nobody has asked for would make a second
// primary, since the first may be alive, or another site may be promoted later.
func (s *siteFlags) refuseEmptyCluster(ctx context.Context, r *repo.Repository) error {
	head, err := r.Head(ctx)
	switch name := s.siteName(); {
	case err != nil:
		return err
	case head.Primary.Site != name:
		return fmt.Errorf("no member has data, and site %s is not the primary (start the members with empty data directories, and they follow)", name)
	default:
		return fmt.Errorf("no member has data, but the backup names site %s as its primary (if that is another site, correct --site; "+
			"if this site has lost its disks, promote a standby; then start these members with empty data directories, and they follow)", name)
	}
}

// readKnownSite returns the zero knownSite if there is no file.
func readKnownSite(dir string) (known knownSite, err error) {
	path := filepath.Join(dir, siteFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return known, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &known)
	}
	if err != nil {
		return known, fmt.Errorf("%s does not read (delete it, and start with --site and --standby-of): %w", path, err)
	}
	return known, nil
}

// follows reports whether the member has set its data aside to become a standby.
func (k *knownSite) follows() bool { return k.URL != "" && k.Data.Generation == 0 }

// write replaces the file atomically and durably. The zero knownSite removes it.
func (k *knownSite) write(dir string) error {
	path := filepath.Join(dir, siteFile)
	if k.Name == "" {
		return errors.Join(os.RemoveAll(path), folder.Sync(nil, dir))
	}
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(f).Encode(k), f.Sync(), f.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(f.Name(), path), folder.Sync(nil, dir))
}
