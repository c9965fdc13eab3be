package seal

import (
	"encoding/json"
	"time"
)

// Phase is how far a site has come in giving up its role. It is empty for the primary.
type Phase string

// A switch goes from Draining to Switching, and from there to Replaced, or through Abandoned back to the empty phase. The promotion
// of another site leads from any phase to Replaced, which is final.
const (
	Draining  Phase = "draining"  // no claim is granted
	Switching Phase = "switching" // no request is admitted
	Abandoned Phase = "abandoned" // likewise, until a log object has ruled out the promotion
	Replaced  Phase = "replaced"
)

// Sealed reports whether a site in this phase refuses all requests.
func (p Phase) Sealed() bool { return p != "" && p != Draining }

// Record is the last switch or promotion that a site knows of.
type Record struct {
	Phase Phase `json:"phase,omitempty"`
	// To is the site that becomes, or has become, the primary.
	To string `json:"to,omitempty"`
	// Switch counts the switches that were begun in this generation.
	Switch uint64 `json:"switch,omitempty"`
	// Drain limits the phase Draining.
	Drain time.Duration `json:"drain_ns,omitempty"`
	// Reason says why the switch was given up.
	Reason string `json:"reason,omitempty"`
	// Planned says that the site was replaced by its own switch, and so has no write that the new primary lacks.
	Planned bool `json:"planned,omitempty"`
}

// Site is the part of a backup's definition that concerns the seal. It is zero for a grid without standby sites.
type Site struct {
	Name       string        `json:"site,omitempty"`
	Generation uint64        `json:"generation,omitempty"`
	MaxLag     time.Duration `json:"max_lag_ns,omitempty"`
	Seal       Record        `json:"seal,omitzero"`
}

// ParseSite finds the site in the text that a control state has about backups. Only members write that, so other text has none.
func ParseSite(backups string) Site {
	var list []Site
	if backups != "" && json.Unmarshal([]byte(backups), &list) == nil {
		for i := range list {
			if list[i].Name != "" {
				return list[i]
			}
		}
	}
	return Site{}
}

// ForClients reduces that text to what any client may know, and needs to tell the primary from a former one.
func ForClients(backups string) string {
	s := ParseSite(backups)
	if s.Name == "" {
		return ""
	}
	b, err := json.Marshal([]Site{{Name: s.Name, Generation: s.Generation, Seal: Record{Phase: s.Seal.Phase, To: s.Seal.To}}})
	if err != nil {
		panic(err) // it has only strings and numbers
	}
	return string(b)
}
