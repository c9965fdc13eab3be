package repo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
)

// siteDir has a directory for each standby site, and in that one for each of its members.
const siteDir = "sites"

// Progress is what a member of a standby site last wrote about itself.
type Progress struct {
	Site   string `json:"site"`
	Member string `json:"member"`
	// At is when it wrote this, by its own clock, and Applied the time that its store had reached, by the primary's. Applied
	// is zero while it loads a snapshot.
	At      time.Time `json:"at"`
	Applied time.Time `json:"applied,omitzero"`
	// Lag is the time since Applied last changed, on the member's monotonic clock, and so a lower bound of its age.
	Lag time.Duration `json:"lag_ns"`
	// Generation is that of the last log object that it has read.
	Generation uint64 `json:"generation"`
	// Expect is the number of members that the site needs to form a cluster, and Level the newest that the program knows.
	Expect int         `json:"expect"`
	Level  space.Level `json:"level"`
	// Trouble says what keeps it from following, or from being promoted.
	Trouble string `json:"trouble,omitempty"`
}

func progressDir(site, member string) string { return siteDir + "/" + site + "/" + member }

// Report stores a member's progress, and deletes its earlier reports. Objects cannot be overwritten, so they are numbered.
func (r *Repository) Report(ctx context.Context, p *Progress) error {
	dir := progressDir(p.Site, p.Member)
	old, err := r.numbers(ctx, dir)
	if err != nil {
		return err
	}
	content, err := json.Marshal(p)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	next := slices.Max(append(old, 0)) + 1
	if err := r.put(ctx, fmt.Sprint(dir, "/", next), content); err != nil {
		return err
	}
	// The last one stays, for those who have just listed it.
	return r.deleteIn(ctx, dir, func(n uint64) (string, bool) { return fmt.Sprint(dir, "/", n), n+1 < next })
}

// Withdraw deletes the reports of a member that follows no more.
func (r *Repository) Withdraw(ctx context.Context, site, member string) error {
	dir := progressDir(site, member)
	return r.deleteIn(ctx, dir, func(n uint64) (string, bool) { return fmt.Sprint(dir, "/", n), true })
}

// Forget deletes the reports of all members of a site, and returns how many members there were.
func (r *Repository) Forget(ctx context.Context, site string) (int, error) {
	members, err := r.bucket.List(ctx, siteDir+"/"+site)
	if err != nil {
		return 0, fmt.Errorf("backup: list %s: %w", r.Place, err)
	}
	count := 0
	for _, member := range members {
		reports, failed := r.numbers(ctx, progressDir(site, member))
		if len(reports) > 0 { // other programs may leave files there
			count, failed = count+1, r.Withdraw(ctx, site, member)
		}
		err = errors.Join(err, failed)
	}
	return count, err
}

// Reports returns the last report of each member of each standby site, ordered by site and member.
func (r *Repository) Reports(ctx context.Context) (all []Progress, err error) {
	sites, err := r.bucket.List(ctx, siteDir)
	for _, site := range slices.Sorted(slices.Values(sites)) {
		var members []string
		if err == nil {
			members, err = r.bucket.List(ctx, siteDir+"/"+site)
		}
		for _, member := range slices.Sorted(slices.Values(members)) {
			if err == nil {
				all, err = r.appendReport(ctx, all, site, member)
			}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("backup: read the reports in %s: %w", r.Place, err)
	}
	return all, nil
}

func (r *Repository) appendReport(ctx context.Context, all []Progress, site, member string) ([]Progress, error) {
	dir := progressDir(site, member)
	numbers, err := r.numbers(ctx, dir)
	if err != nil || len(numbers) == 0 {
		return all, err
	}
	p := Progress{Site: site, Member: member}
	content, err := r.get(ctx, fmt.Sprint(dir, "/", slices.Max(numbers)))
	if errors.Is(err, backup.ErrDamaged) || err == nil && json.Unmarshal(content, &p) != nil {
		p.Trouble, err = "its report does not read", nil
	}
	return append(all, p), err
}
