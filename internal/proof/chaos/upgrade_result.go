package chaos

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

// maxUpgradeComplaints bounds the complaints of one cluster.
const maxUpgradeComplaints = 20

// UpgradeResult is what upgrades have shown together. Its names in JSON are part of the
// interface.
type UpgradeResult struct {
	Outcome Outcome `json:"outcome"`
	Reason  string  `json:"reason,omitempty"` // of every outcome but passed
	// Requests are those of clients that repeat them, for thirty seconds if need be;
	// RequestsFailed had no answer all the same. Slowest is the longest that one took that
	// was answered, in seconds; transactions over several partitions, which meet others and
	// begin again, are apart.
	Requests         int     `json:"requests"`
	RequestsFailed   int     `json:"requests_failed"`
	Slowest          float64 `json:"slowest_seconds"`
	SlowestTxn       float64 `json:"slowest_transaction_seconds"`
	AcknowledgedLost int     `json:"acknowledged_lost"`
	HandedOutTwice   int     `json:"handed_out_twice"`
	// Violations are all other promises that were broken.
	Violations int `json:"violations"`
	// Released is how many workloads of the released program came to their end.
	Released int `json:"released_workloads"`
	// Partitions were compared at the end, PartitionsEqual of them are the same on every
	// member. DigestsEqual says that this was so at every look.
	Partitions      int  `json:"partitions"`
	PartitionsEqual int  `json:"partitions_equal"`
	DigestsEqual    bool `json:"digests_equal"`
	StoreRows       int  `json:"store_rows"`
	StoreDiffers    int  `json:"store_differences"`
	SetAside        int  `json:"folders_set_aside"`
	Orders          int  `json:"orders"`
	Phases          int  `json:"phases"`
	Changes         int  `json:"changes"` // members that went to another build
	Kills           int  `json:"kills"`   // in the middle of that
	// TurnedAway counts released builds that came back after the end, and ended by themselves.
	TurnedAway int `json:"turned_away"`
	// ControlLed says how often a member of each build led the control group while both
	// ran.
	ControlLed map[string]int `json:"control_led"`
	Finish     string         `json:"finish"` // what came of the end of the upgrade
	// Stall is for how long, at worst, the harness did not get to run, in seconds: members
	// that are held up as long lose their leaders.
	Stall      float64  `json:"harness_stall_seconds"`
	Seconds    float64  `json:"seconds"`
	Complaints []string `json:"-"`

	unknown int // checks that did not end
	load    time.Duration
}

// What comes of the end of an upgrade.
const (
	finishedWord = "finished"
	nothingWord  = "nothing to finish"
)

func (r *UpgradeResult) complainf(format string, args ...any) {
	if len(r.Complaints) < maxUpgradeComplaints {
		r.Complaints = append(r.Complaints, fmt.Sprintf(format, args...))
	}
}

// violatef notes a broken promise that has no count of its own.
func (r *UpgradeResult) violatef(format string, args ...any) {
	r.Violations++
	r.complainf(format, args...)
}

// requested counts the requests of a workload that went through the Go client, which
// repeats them. Other doors are those of one member.
func (r *UpgradeResult) requested(w workload.Workload, ops []*workload.Op) {
	name, slowest := w.Name(), &r.Slowest
	if _, txns := w.(workload.Transactional); txns {
		slowest = &r.SlowestTxn
	}
	for _, op := range ops {
		if op.Door != workload.DoorGo {
			continue
		}
		r.Requests++
		took := time.Duration(op.Return - op.Call).Seconds()
		if op.Unserved {
			r.RequestsFailed++
			r.complainf("%s: %s of %q through m%d failed after %.1f s: %s", name, op.Kind, op.Key, op.Member+1, took, op.Error)
			continue
		}
		*slowest = max(*slowest, tenths(took))
	}
}

// tenths rounds seconds for people.
func tenths(seconds float64) float64 { return math.Round(10*seconds) / 10 }

// judged adds what the history of a workload shows.
func (r *UpgradeResult) judged(name string, v *workload.Verdict) {
	r.AcknowledgedLost += v.AckedLost
	r.HandedOutTwice += v.Duplicated
	r.Violations += v.Stale + v.Gaps + v.DoubleApplies + v.Phantom + v.Wrong
	r.unknown += v.Unknown
	if v.OK == 0 {
		r.unknown++
		r.complainf("%s: nothing was done", name)
	}
	if word := broken(v); word != "" && len(v.Complaints) == 0 {
		r.complainf("%s: %s", name, word)
	}
	for _, c := range v.Complaints {
		r.complainf("%s: %s", name, c)
	}
}

// end says what an upgrade shows that ended with err.
func (r *UpgradeResult) end(err error, minRate float64) {
	var promise *brokenError
	r.Outcome, r.Reason = Passed, ""
	set := func(o Outcome, format string, args ...any) { r.Outcome, r.Reason = o, fmt.Sprintf(format, args...) }
	rate := 0.0
	if r.load > 0 {
		rate = float64(r.Requests-r.RequestsFailed) / r.load.Seconds()
	}
	switch {
	case r.AcknowledgedLost > 0:
		set(Failed, "%d entries were acknowledged and are lost", r.AcknowledgedLost)
	case r.HandedOutTwice > 0:
		set(Failed, "%d entries were handed out twice", r.HandedOutTwice)
	case r.Violations > 0:
		set(Failed, "%d other promises were broken", r.Violations)
	case !r.DigestsEqual:
		set(Failed, "the replicas differ")
	case r.SetAside > 0:
		set(Failed, "%d folders were set aside as damaged", r.SetAside)
	case r.RequestsFailed > 0 && r.Stall > MaxStall.Seconds():
		set(Invalid, "%d requests failed, and the harness did not get to run for %.1f s", r.RequestsFailed, r.Stall)
	case r.RequestsFailed > 0:
		set(Failed, "%d requests failed", r.RequestsFailed)
	case errors.As(err, &promise):
		set(Failed, "%v", promise)
	case r.StoreDiffers > 0:
		set(Failed, "the stores differ from the grid in %d rows", r.StoreDiffers)
	case err != nil:
		set(Invalid, "%v", err)
	case r.unknown > 0:
		set(Unknown, "%d checks did not come to their end", r.unknown)
	case rate < minRate:
		set(Invalid, "%.0f requests a second were answered, and %.0f are the least", rate, minRate)
	}
}

// add adds what another cluster has shown. The worst outcome stays.
func (r *UpgradeResult) add(o *UpgradeResult) {
	for _, worst := range []Outcome{Failed, Unknown, Invalid} {
		if r.Outcome == worst {
			break
		}
		if o.Outcome == worst {
			r.Outcome, r.Reason = o.Outcome, o.Reason
			break
		}
	}
	r.Requests, r.RequestsFailed = r.Requests+o.Requests, r.RequestsFailed+o.RequestsFailed
	r.Slowest, r.SlowestTxn, r.Stall = max(r.Slowest, o.Slowest), max(r.SlowestTxn, o.SlowestTxn), max(r.Stall, o.Stall)
	r.AcknowledgedLost, r.HandedOutTwice = r.AcknowledgedLost+o.AcknowledgedLost, r.HandedOutTwice+o.HandedOutTwice
	r.Released += o.Released
	r.Violations, r.SetAside = r.Violations+o.Violations, r.SetAside+o.SetAside
	r.Partitions, r.PartitionsEqual = r.Partitions+o.Partitions, r.PartitionsEqual+o.PartitionsEqual
	r.DigestsEqual = r.DigestsEqual && o.DigestsEqual
	r.StoreRows, r.StoreDiffers = r.StoreRows+o.StoreRows, r.StoreDiffers+o.StoreDiffers
	r.Orders, r.Phases = r.Orders+o.Orders, r.Phases+o.Phases
	r.Changes, r.Kills, r.TurnedAway = r.Changes+o.Changes, r.Kills+o.Kills, r.TurnedAway+o.TurnedAway
	for b, n := range o.ControlLed {
		r.ControlLed[b] += n
	}
	r.Finish = o.Finish
	r.Complaints = append(r.Complaints, o.Complaints...)
}
