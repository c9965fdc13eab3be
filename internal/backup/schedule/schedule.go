// Package schedule has what members, programs and tools share about scheduled backups: their definitions,
// their status, and the requests that manage them.
package schedule

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const day = 24 * time.Hour

// The defaults of a Definition.
const (
	DefaultEvery    = day
	DefaultKeep     = 14 * day
	DefaultInterval = 5 * time.Second
)

const (
	// MaxBackups limits the backups of a grid. Each reads all changes.
	MaxBackups = 8
	// MaxSnapshots limits the snapshots of a backup, since every log object lists them. A schedule may use
	// half, which leaves room for those after gaps and on request.
	MaxSnapshots = 1000
	maxURLBytes  = 1024
	// Each interval pauses all groups twice, and changes must still be in the changelog at its end.
	minInterval, maxInterval = 100 * time.Millisecond, 5 * time.Minute
)

// Definition is a scheduled backup, as the grid keeps it.
type Definition struct {
	Name string `json:"name"`
	// To is a URL as package location reads it. It has references to secrets, and none itself.
	To       string        `json:"to"`
	Every    time.Duration `json:"every_ns"`    // between two snapshots
	Keep     time.Duration `json:"keep_ns"`     // how far back a restore can go
	Interval time.Duration `json:"interval_ns"` // between two uploads of changes
	Paused   bool          `json:"paused"`
	// TakenFrom is another cluster whose backup this one may continue.
	TakenFrom string `json:"taken_from,omitempty"`
	// Site is set if standby sites follow the backup, and names this one. At most one backup of a grid has a site.
	// Generation is the one in which it is the primary, and MaxLag that of repo.Primary.
	Site       string        `json:"site,omitempty"`
	Generation uint64        `json:"generation,omitempty"`
	MaxLag     time.Duration `json:"max_lag_ns,omitempty"`
	// Seal is the last switch or promotion. seal.Site reads these four fields by their names.
	Seal seal.Record `json:"seal,omitzero"`
}

// Complete fills in the defaults, and reports what is wrong. It does not look into To.
func (d *Definition) Complete() error {
	d.Every, d.Keep, d.Interval = cmp.Or(d.Every, DefaultEvery), cmp.Or(d.Keep, DefaultKeep), cmp.Or(d.Interval, DefaultInterval)
	switch {
	case (&space.Definition{Name: d.Name}).Validate() != nil:
		return fmt.Errorf("the name of a backup has 1 to %d letters, digits, '_', '-' or '.', and begins with a letter or digit", space.MaxNameBytes)
	case d.To == "" || len(d.To) > maxURLBytes:
		return fmt.Errorf("a backup needs a URL of at most %d bytes to write to", maxURLBytes)
	case d.Interval < minInterval || d.Interval > maxInterval:
		return fmt.Errorf("the interval of a backup is from %s to %s, not %s", minInterval, maxInterval, d.Interval)
	case d.Every < d.Interval || d.Keep < 0:
		return fmt.Errorf("every (%s) must be at least the interval (%s), and keep must be positive", d.Every, d.Interval)
	case d.Keep/d.Every > MaxSnapshots/2:
		return fmt.Errorf("a snapshot every %s, kept for %s, makes more than %d (take fewer, or keep them for less time)",
			FormatDuration(d.Every), FormatDuration(d.Keep), MaxSnapshots/2)
	}
	return d.checkSite()
}

// ParseDuration reads a positive duration as package time does, or a number of days such as 14d.
func ParseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if number, ok := strings.CutSuffix(text, "d"); ok {
		var days uint64
		days, err = strconv.ParseUint(number, 10, 16)
		d = time.Duration(days) * day
	}
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("%q is not a positive duration with a unit, such as 30s, 6h or 14d", text)
	}
	return d, nil
}

// FormatDuration writes a duration in a short form that ParseDuration reads.
func FormatDuration(d time.Duration) string {
	switch {
	case d > 0 && d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	case d > 0 && d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return d.String()
}

// The verbs of a Request.
const (
	DoAdd    = "backup-add"
	DoRemove = "backup-remove"
	DoPause  = "backup-pause"
	DoResume = "backup-resume"
	DoNow    = "backup-now"
	DoStatus = "backup-status"
	DoCheck  = "backup-check" // between members
	// DoPending is answered with a backup.Pending. A secured grid keeps the settings out of its clients' control state.
	DoPending = "backup-pending"
	DoMark    = "backup-mark" // to a host: it answers when all earlier writes can be restored
)

// Request is a request about backups, in the JSON of a member's Operate. DoNow and DoStatus are answered
// with a list of Status, and the others with nothing.
type Request struct {
	Do string `json:"do"`
	// Name is the backup; with DoStatus, empty means all. The audit log takes it from the field "sink".
	Name       string     `json:"sink,omitempty"`
	Definition Definition `json:"definition,omitzero"` // of DoAdd and DoCheck
	TakeOver   bool       `json:"take_over,omitempty"` // of DoResume
	Probe      string     `json:"probe,omitempty"`     // of DoCheck
	// Since asks for a snapshot that is begun after this time. It is Status.Awaited of the last answer.
	Since time.Time   `json:"since,omitzero"`
	Site  SiteRequest `json:"site,omitzero"`
}

// The states of a backup.
const (
	Starting = "starting" // no member runs it yet, or its first snapshot is being written
	Running  = "running"
	Failing  = "failing"
	Paused   = "paused"
)

// Status is the progress of a backup.
type Status struct {
	Definition
	State   string       `json:"state"`
	Host    string       `json:"host,omitempty"`
	Trouble string       `json:"trouble,omitempty"`
	Spans   repo.Catalog `json:"spans"` // those that can be restored; empty without a host
	// Awaited is the host's time of a request for a snapshot, until that snapshot is complete.
	Awaited time.Time `json:"awaited,omitzero"`
	// Marked says that DoMark has been done. Hosts of older releases answer at once, without it.
	Marked bool `json:"marked,omitempty"`
}

// Hosting is nil or a *Hooks. It is a field of grid.Config, so it is an interface: otherwise every program that opens a
// member would reach the generic types of Pebble, and compile them again.
type Hosting interface{ isHosting() }

// HooksIn replaces *h with a copy of its hooks, and returns that to be read or changed.
func HooksIn(h *Hosting) *Hooks { //nolint:gocritic // it replaces the interface value
	hooks := new(Hooks)
	if old, ok := (*h).(*Hooks); ok {
		*hooks = *old
	}
	*h = hooks
	return hooks
}

// Hooks are what a program gives its member for backups.
type Hooks struct {
	// Open returns the repository at a URL, with the secrets that it refers to. It does not connect.
	Open func(url string) (*repo.Repository, error)
	// Restore fills the member's store, if this member forms the cluster and no member has data. It may be nil.
	Restore func(context.Context, *store.Store) error
	// OpenRestored returns the repository that Restore reads. It may be nil.
	OpenRestored func() (*repo.Repository, error)
	// OfSite says that nobody has asked for a restore. Restore then only keeps the members of a site from forming an empty cluster.
	OfSite bool
}

func (*Hooks) isHosting() {}

// LevelError returns the refusal of a grid that is below space.LevelOperations.
func LevelError(level space.Level) error {
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("scheduled backups need level %d, and the grid is at %d", space.LevelOperations, level),
		Hint: "upgrade all members, then run spacegrid upgrade finish",
	}
}
