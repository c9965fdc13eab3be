package schedule

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// LevelSites is the level from which a backup can have a site.
const LevelSites = space.LevelJobs

const (
	// DefaultDrain is how long a switch waits for running jobs.
	DefaultDrain = 10 * time.Second
	// MaxDrain is the longest that it can be asked to.
	MaxDrain = time.Hour
	// maxSiteInterval keeps the lag of a healthy standby below its alarm.
	maxSiteInterval = 10 * time.Second
	// MarksPerMaxLag is how many objects a primary writes within MaxLag, so that one or two may be late.
	MarksPerMaxLag = 4
	minMaxLag      = 2 * time.Second
)

// The verbs of a Request about sites. They are answered with nothing, except DoSwitch with the seal.Record that it has begun or
// found, and DoMember with a MemberState.
const (
	DoSwitch = "site-switch"
	DoUnseal = "site-resume"
	DoRejoin = "site-rejoin"
	DoMember = "site-member" // between members
	DoLease  = "site-lease"  // to a host, which answers with a Lease
)

// SiteRequest is the part of a Request that only those verbs have.
type SiteRequest struct {
	Drain time.Duration `json:"drain_ns,omitempty"` // of DoSwitch, whose Name is the standby
	// Force makes DoUnseal and DoMember serve without the storage, and DoRejoin discard the tail.
	Force bool `json:"force,omitempty"`
	// Generation is that of the member that sends DoMember. If Step is set, it asks for that step of a Switch.
	Generation uint64    `json:"generation,omitempty"`
	Switch     uint64    `json:"switch,omitempty"`
	Step       seal.Step `json:"step,omitempty"`
	// Claims asks the leader of a partition for a page of its claims, after that step.
	Claims *ClaimCursor `json:"claims,omitempty"`
}

// ClaimCursor names the claims of a partition whose numbers are above After.
type ClaimCursor struct {
	Partition space.PartitionID `json:"partition"`
	After     space.Seq         `json:"after"`
}

// MemberState is the part of a member's seal.State that others ask for.
type MemberState struct {
	Confirmed bool      `json:"confirmed"`
	Forced    bool      `json:"forced"`
	Leased    bool      `json:"leased,omitempty"`
	Step      seal.Step `json:"step"`
	// Claims and Next alone answer a request for claims, as space.Partition.EncodeClaims does.
	Claims []byte    `json:"claims,omitempty"`
	Next   space.Seq `json:"next,omitempty"`
}

// Lease says that a host has stored an object with a MaxLag, which it had begun Age ago. It is zero if the host has stored none.
type Lease struct {
	Generation uint64        `json:"generation"`
	Age        time.Duration `json:"age_ns"`
	MaxLag     time.Duration `json:"max_lag_ns"`
}

// ErrNoSite means that no backup of a grid has a site.
var ErrNoSite = errors.New("this grid has no standby sites (repeat spacegrid backup add with --site NAME)")

// WithSite returns the index of the backup that has a site, or -1.
func WithSite(all []Definition) int {
	return slices.IndexFunc(all, func(d Definition) bool { return d.Site != "" })
}

// CheckSite reports what is wrong with the name of a site.
func CheckSite(name string) error {
	if (&space.Definition{Name: name}).Validate() != nil {
		return fmt.Errorf("the name of a site has 1 to %d letters, digits, '_', '-' or '.', and begins with a letter or digit", space.MaxNameBytes)
	}
	return nil
}

func (d *Definition) checkSite() error {
	switch least := max(minMaxLag, MarksPerMaxLag*d.Interval); {
	case d.MaxLag != 0 && d.MaxLag < least:
		return fmt.Errorf("max-lag is at least %s and at least %d intervals, so %s here, not %s", minMaxLag, MarksPerMaxLag, least, d.MaxLag)
	case d.Site == "":
		return nil
	case d.Interval > maxSiteInterval:
		return fmt.Errorf("the interval of a backup with a site is at most %s, not %s", maxSiteInterval, d.Interval)
	}
	return CheckSite(d.Site)
}

// SiteLevelError returns the refusal of a grid that is below LevelSites.
func SiteLevelError(level space.Level) error {
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("standby sites need level %d, and the grid is at %d", LevelSites, level),
		Hint: "upgrade all members, then run spacegrid upgrade finish",
	}
}
