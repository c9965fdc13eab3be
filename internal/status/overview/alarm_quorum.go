package overview

import (
	"fmt"
	"slices"
)

// The alarms of a cluster that has split in two, or has lost its majority for good.

const kindMajorityLost = "majority-lost"

// explainedByLostMajority are the kinds of alarms that follow from a lost majority. Their advice does not help
// then, so they are left out while that alarm's condition holds.
func explainedByLostMajority(kind string) bool {
	return slices.Contains([]string{
		"not-formed", "no-leader", "member-unreachable", "member-away", "replica-behind", "sink-behind", "sink-held-back",
		"reader-waiting", "writes-pending", "view-stale", "unit-no-signal", "schedule-late", "jobs-old", "upgrade-unfinished",
	}, kind)
}

// survivor returns a member that has seen a majority of some group return without data, or nil.
func (v *View) survivor() *Member {
	for i := range v.Members {
		if s := v.Members[i].sample; s != nil && len(s.Emptied) > 0 {
			return &v.Members[i]
		}
	}
	return nil
}

func majorityLost(v *View, raise func(Alarm)) {
	m := v.survivor()
	if m == nil {
		return
	}
	a := Alarm{
		Where: wholeCluster, after: settleTime,
		Says: fmt.Sprintf("The majority is gone: %s came back without data, so no leader can be elected again.", list(m.sample.Emptied)),
		Do: "If their old data directories still exist, start them with those. Otherwise cold start from the remaining stores, " +
			"which loses whatever had not reached them; without --accept-loss, this only shows what is lost:",
		Command: commandAt(m.Peer, "recover --accept-loss"),
	}
	if m.sample.Certificate != nil && m.Disk != nil { // logins cannot be verified without a quorum
		a.Do = fmt.Sprintf("%s. Run it on the machine of %s:", a.Do[:len(a.Do)-1], m.Name)
		a.Command = "spacegrid recover --accept-loss --admin " + shellWord(m.Disk.Dir)
	}
	raise(a)
}

func twoClusters(v *View, raise func(Alarm)) {
	var others []string
	for _, m := range v.Members {
		if m.sample != nil {
			others = append(others, m.sample.Foreign...)
		}
	}
	if slices.Sort(others); len(others) == 0 {
		return
	}
	raise(Alarm{
		Where: wholeCluster, after: settleTime,
		Says: fmt.Sprintf("Another cluster of the same name is behind the same addresses, with %s. Both accept writes, and their data is never merged.",
			list(slices.Compact(others))),
		Do: "Decide which one to keep, export what you need from the other, and restart its members with empty data directories. " +
			"If both are wanted, correct --join and give them different --cluster names. To list this one's members:",
		Command: v.command("members"),
	})
}
