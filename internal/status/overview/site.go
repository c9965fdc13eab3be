package overview

import (
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const (
	// sealedPatience covers a switch, and the first read of the backup after a start.
	sealedPatience = 10 * time.Second
	// behindPatience covers one failed read of a standby. The lag that counts as behind has a margin of its own.
	behindPatience = 4 * time.Second
)

// Site is the role of a grid that has standby sites.
type Site struct {
	Name       string     `json:"name"`
	Generation uint64     `json:"generation"`
	Phase      seal.Phase `json:"phase,omitempty"`
	// Sealed says why requests are refused. It is empty at a primary that serves.
	Sealed string `json:"sealed,omitempty"`

	// The remaining fields come from the backup's host. StoredLagSeconds is the age of the oldest write that a failover may lose,
	// and nil if that is unknown.
	StoredLagSeconds *float64  `json:"stored_lag_seconds,omitempty"`
	Behind           bool      `json:"behind,omitempty"` // the stored lag is worth an alarm
	Standbys         []Standby `json:"standbys,omitempty"`
}

// Standby is a site that follows the grid's backup.
type Standby struct {
	Name    string `json:"name"`
	Members int    `json:"members"`
	// AppliedLagSeconds is the age of its state, and nil while it has none.
	AppliedLagSeconds *float64 `json:"applied_lag_seconds,omitempty"`
	// Problem says why it could not take over at once.
	Problem string `json:"problem,omitempty"`
}

// sumSite takes the seal from any member that has one, and the lags from the host.
func (v *View) sumSite() {
	for i := range v.Members {
		sample := v.Members[i].sample
		if sample == nil || sample.Site == nil {
			continue
		}
		s := sample.Site
		if v.Site == nil {
			v.Site = new(*s)
		}
		if s.Sealed != "" && v.Site.Phase != seal.Replaced {
			v.Site.Phase, v.Site.Sealed = s.Phase, s.Sealed
		}
		if s.StoredLagSeconds != nil || s.Behind {
			v.Site.StoredLagSeconds, v.Site.Behind, v.Site.Standbys = s.StoredLagSeconds, s.Behind, s.Standbys
		}
	}
}

func siteSealed(v *View, raise func(Alarm)) {
	s := v.Site
	if s == nil || s.Sealed == "" {
		return
	}
	a := Alarm{after: sealedPatience, Where: "site " + s.Name, Says: fmt.Sprintf("Requests are refused: %s.", s.Sealed)}
	switch s.Phase {
	case seal.Replaced:
		a.Do, a.Command = "Send the clients to the primary. Save the writes that it lacks with spacegrid site tail, and then make this site a standby:", v.command("site rejoin")
	case seal.Switching, seal.Abandoned:
		a.Do, a.Command = "A switch ends by itself once the storage can be written. To give it up:", v.command("site resume")
	default:
		a.Do, a.Command = "Make the storage reachable; the site then serves by itself, unless another has been promoted. To see why it fails:", v.command("backup status")
	}
	raise(a)
}

func standbyBehind(v *View, raise func(Alarm)) {
	s := v.Site
	if s == nil {
		return
	}
	if s.Behind {
		raise(Alarm{
			after: behindPatience, Where: "site " + s.Name, Says: "The latest writes have not reached the backup, so a failover would lose them.",
			Do: "Fix the storage, or wait for the first snapshot. To see which:", Command: v.command("backup status"),
		})
		return // every standby is behind then
	}
	for _, standby := range s.Standbys {
		if standby.Problem != "" {
			raise(Alarm{
				after: behindPatience, Where: "site " + standby.Name, Says: fmt.Sprintf("Standby site %s could not take over at once: %s.", standby.Name, standby.Problem),
				Do:      "Start its members, or read their logs. After damage, spacegrid backup now gives it a new snapshot. If it is gone for good, run spacegrid site forget. To see all sites:",
				Command: v.command("site status"),
			})
		}
	}
}
