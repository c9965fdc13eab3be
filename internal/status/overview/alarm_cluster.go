package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// The alarms of the cluster as a whole, and of its groups.

const (
	wholeCluster = "cluster"
	// settleTime is longer than an election takes, and than a member that starts needs to learn
	// what the cluster has agreed on.
	settleTime = 3 * time.Second
)

func notFormed(v *View, raise func(Alarm)) {
	if v.Formed {
		return
	}
	raise(Alarm{
		Where: wholeCluster, after: settleTime,
		Says:    fmt.Sprintf("There is no cluster yet, so nothing is served: %s.", v.Waiting),
		Do:      "Start the missing members with the same --cluster, and with gossip addresses in --join. Then wait for the cluster:",
		Command: v.command("status"),
	})
}

// missing says which partitions no store has, "" if none.
func (v *View) missing() string {
	for _, m := range v.Members {
		if m.sample != nil && m.sample.Missing != "" {
			what, _, _ := strings.Cut(strings.TrimPrefix(m.sample.Missing, "cluster: partitions are missing: "), ": bring back")
			return what
		}
	}
	return ""
}

func partitionsMissing(v *View, raise func(Alarm)) {
	if what := v.missing(); what != "" {
		raise(Alarm{
			Where:   wholeCluster,
			Says:    fmt.Sprintf("Part of the grid cannot start: %s.", what),
			Do:      "Start the members whose stores have these partitions, or start all members with --accept-loss to accept their loss. Then check:",
			Command: v.command("status"),
		})
	}
}

func noLeader(v *View, raise func(Alarm)) {
	for _, g := range v.Groups {
		if g.Leader != "" || !v.matters(&g) || g.ID != 0 && v.missing() != "" {
			continue
		}
		means := "its partitions cannot be read or written"
		if g.ID == 0 {
			means = "spaces, sinks and members cannot be changed"
		}
		voters, silent := g.votes()
		do := "Make sure that its members can reach each other at their --listen addresses. Then check:"
		if 2*len(silent) >= voters {
			do = fmt.Sprintf("Start %s again, with an empty data directory if the data is lost: a leader needs %d of %d votes. Then check:", list(silent), voters/2+1, voters)
		}
		raise(Alarm{
			Where: fmt.Sprintf("group %d", g.ID), after: settleTime,
			Says: fmt.Sprintf("Group %d has no leader: %s.", g.ID, means), Do: do, Command: v.command("status"),
		})
	}
}

func replicasDiffer(v *View, raise func(Alarm)) {
	for _, g := range v.Groups {
		if !g.Differs {
			continue
		}
		says := fmt.Sprintf("The replicas of %s differ and no majority agrees: %s serves its own copy.", named("partition", g.Differing), g.Leader)
		if g.ID == 0 {
			says = fmt.Sprintf("The members' copies of the cluster state differ; the log of %s has the details.", g.Leader)
		}
		raise(Alarm{
			Where: fmt.Sprintf("group %d", g.ID), Says: says,
			Do: "Restart the members that have wrong data with an empty data directory, one at a time. Then compare again:", Command: v.command("status --verify"),
		})
	}
}

// copiesShort leaves a single member alone: nobody takes that for a replicated grid.
func copiesShort(v *View, raise func(Alarm)) {
	if n, _ := v.staying(); v.Formed && n > 1 && n < v.Copies {
		raise(Alarm{
			Where: wholeCluster, after: settleTime,
			Says:    fmt.Sprintf("There are %d members for %d copies: losing %s stops writes.", n, v.Copies, some((n+1)/2, "member")),
			Do:      fmt.Sprintf("Start %s with --join. Then check:", some(v.Copies-n, "more member")),
			Command: v.command("members"),
		})
	}
}

func versionsDiffer(v *View, raise func(Alarm)) {
	by := map[string][]string{}
	for _, m := range v.Members {
		if m.sample != nil && m.Level != nil {
			release := fmt.Sprintf("%s (level %d)", cmp.Or(m.Version, "a program without a version"), *m.Level)
			by[release] = append(by[release], m.Name)
		}
	}
	if len(by) < 2 {
		return
	}
	var parts []string
	for _, release := range slices.Sorted(maps.Keys(by)) {
		parts = append(parts, release+" on "+list(by[release]))
	}
	raise(Alarm{
		Where: wholeCluster, after: settleTime,
		Says:    fmt.Sprintf("The members run different releases: %s.", strings.Join(parts, "; ")),
		Do:      "Restart the older ones with the newer release, one at a time. Then check:",
		Command: v.command("upgrade status"),
	})
}

func upgradeUnfinished(v *View, raise func(Alarm)) {
	if !v.Formed || slices.ContainsFunc(v.Members, func(m Member) bool {
		return m.sample == nil || m.Level == nil || *m.Level <= v.Level || *m.Level != *v.Members[0].Level
	}) {
		return
	}
	raise(Alarm{
		Where: wholeCluster, after: settleTime,
		Says:    fmt.Sprintf("The cluster is at level %d, but all members support a higher one: its features are not enabled.", v.Level),
		Do:      "When you are sure that you will not roll back, finish the upgrade:",
		Command: v.command("upgrade finish"),
	})
}
