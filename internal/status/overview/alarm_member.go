package overview

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// The alarms of single members.

const (
	// SlowSync is the mean time of a sync from which on a disk is slow: half of the time after
	// which followers give a silent leader up.
	SlowSync = 250 * time.Millisecond
	// fullDisk is the room in bytes below which the next snapshot or compaction may not fit.
	fullDisk = 256 << 20
	// memoryShare is how much of its limit a member's live data may take, in percent. Above it
	// the garbage collector runs nearly all the time.
	memoryShare = 85
	// clockSlack is by how much clocks may differ. It is well above the error of the comparison.
	clockSlack = 2 * time.Second
	// catchUpTime is for how long a member that has started may be behind, or gossip before it answers.
	catchUpTime = 7 * time.Second
)

// eachMember asks of every member whether an alarm holds; one that says nothing does not.
func eachMember(find func(*View, *Member) Alarm) func(*View, func(Alarm)) {
	return func(v *View, raise func(Alarm)) {
		for i := range v.Members {
			if a := find(v, &v.Members[i]); a.Says != "" {
				a.Where = "member " + v.Members[i].Name
				raise(a)
			}
		}
	}
}

func memberAway(v *View, m *Member) (a Alarm) {
	if m.sample != nil || !v.Formed {
		return a
	}
	if !m.refused {
		a.after = askTime // one late answer is no news
	}
	means, spare := v.without(m.Name)
	if means == "" && m.Place == placeLeaving {
		return Alarm{} // it was drained in order to be stopped
	}
	gone := "start a member with the same name and an empty data directory elsewhere"
	if _, others := v.staying(); others >= v.Copies && spare >= 0 {
		gone = "spacegrid member lost " + m.Name + " rebuilds its replicas on the other members"
	}
	a.Says = fmt.Sprintf("%s does not answer. %s", m.Name, cmp.Or(means, "It holds no voting replica of any partition."))
	a.Do = fmt.Sprintf("Start %s again. If its machine is gone, %s. Then check:", m.Name, gone)
	a.Command = v.command("status")
	return a
}

// without says what the absence of a member means for the group of its that is worst off, and how
// many more that one can lose. It says nothing of a member that votes in none.
func (v *View) without(member string) (says string, least int) {
	least = len(v.Members)
	for _, g := range v.Groups {
		voters, silent := g.votes()
		left := voters - len(silent)
		spare := left - (voters/2 + 1)
		if g.ID == 0 || !slices.Contains(silent, member) || spare >= least {
			continue
		}
		switch least = spare; {
		case spare < 0:
			says = fmt.Sprintf("With %d of %d copies left, its partitions are unavailable.", left, voters)
		case spare == 0:
			says = fmt.Sprintf("%d of %d copies are left; the next loss stops writes.", left, voters)
		default:
			says = fmt.Sprintf("%d of %d copies are left.", left, voters)
		}
	}
	return says, least
}

func memberUnreachable(v *View, m *Member) Alarm {
	if m.sample != nil || m.Gossip != "alive" || v.At.Sub(m.Heard) > settleTime+time.Duration(len(v.Members))*time.Second/2 {
		return Alarm{}
	}
	return Alarm{
		after:   catchUpTime,
		Says:    fmt.Sprintf("%s is alive according to gossip, but %s cannot reach it at %s: %s.", m.Name, v.By, m.Peer, m.Error),
		Do:      "Open that port in the firewall, or restart the member with the right --advertise. Then check:",
		Command: v.command("status"),
	}
}

func nameUsedTwice(v *View, m *Member) Alarm {
	twin := ""
	for _, witness := range v.Members {
		if witness.sample != nil {
			twin = cmp.Or(twin, witness.sample.Twins[m.Name])
		}
	}
	if twin == "" {
		return Alarm{}
	}
	return Alarm{
		Says:    fmt.Sprintf("Another process, with the gossip address %s, also uses the name %s: only one of them can be the member.", twin, m.Name),
		Do:      "Stop the one that started later, or give it another --name. Then check:",
		Command: v.command("members"),
	}
}

func replicaBehind(v *View, m *Member) Alarm {
	var groups []int
	state := ""
	for _, g := range v.Groups {
		if g.Leader == "" || !v.matters(&g) {
			continue
		}
		voters, _ := g.votes()
		for _, r := range g.Replicas {
			// A learner beside all the voters that are wanted is a replica on the move.
			if r.Member == m.Name && (r.Voter || voters < v.Copies) && r.State != stateOK && r.State != stateSilent {
				groups, state = append(groups, g.ID), r.State
			}
		}
	}
	if len(groups) == 0 {
		return Alarm{}
	}
	return Alarm{
		after:   catchUpTime,
		Says:    fmt.Sprintf("%s is out of sync in %s (%s): until it catches up, there is one copy fewer.", m.Name, named("group", groups), state),
		Do:      "Do not stop any other member. If it does not catch up, check its disk and network. To see its progress:",
		Command: v.command("status"),
	}
}

// Full reports whether a member is about to fail for lack of room.
func (d *Disk) Full() bool { return d != nil && d.Total > 0 && d.Free < min(fullDisk, d.Total/4) }

// Filling reports whether there is too little room for changes that wait for a sink.
func (d *Disk) Filling() bool { return d != nil && d.Free < d.Total/10 }

func diskFull(v *View, m *Member) Alarm {
	if !m.Disk.Full() {
		return Alarm{}
	}
	return lackOfRoom(v, m, "the member exits if a write fails")
}

func diskFilling(v *View, m *Member) Alarm {
	switch l := m.limits(); {
	case m.Disk == nil, m.Disk.Full():
	case l.Disk == budget.High:
		return lackOfRoom(v, m, "writes are refused below "+sizeText(l.DiskReserve))
	case m.Disk.Filling():
		return lackOfRoom(v, m, "sink backlogs no longer spill to this disk")
	}
	return Alarm{}
}

func lackOfRoom(v *View, m *Member, means string) Alarm {
	return v.withBacklog(m.Disk, Alarm{
		Says:    fmt.Sprintf("The disk of %s has %s of %s free: %s.", m.Name, humanize.IBytes(m.Disk.Free), humanize.IBytes(m.Disk.Total), means),
		Do:      "Enlarge the disk, or delete files outside the raft and store directories. Then check, on its machine:",
		Command: "spacegrid doctor --dir " + shellWord(m.Disk.Dir),
	})
}

func diskSlow(_ *View, m *Member) Alarm {
	if m.Disk == nil || max(m.sync, m.Disk.Stalled) < SlowSync {
		return Alarm{}
	}
	return Alarm{
		after:   catchUpTime,
		Says:    fmt.Sprintf("The disk of %s takes %s to sync: writes that depend on it are delayed by that much.", m.Name, rough(max(m.sync, m.Disk.Stalled))),
		Do:      "Stop other heavy users of the disk, or replace it. Then measure, on its machine:",
		Command: "spacegrid doctor --dir " + shellWord(m.Disk.Dir),
	}
}

func memoryHigh(v *View, m *Member) Alarm {
	if l := m.limits(); l.Memory >= budget.High {
		return Alarm{
			Says: fmt.Sprintf("%s needs %s of memory and its limit is %s: from four fifths of that on, writes that add data are refused.",
				m.Name, sizeText(l.NeededMemory), sizeText(l.MaxMemory)),
			Do:      "Delete entries, add members, restart it with a higher --max-memory, or give the largest spaces a --memory-limit. Then check:",
			Command: v.command("status"),
		}
	}
	if m.Memory == nil || m.Memory.Limit == 0 || m.Memory.Live < m.Memory.Limit/100*memoryShare {
		return Alarm{}
	}
	return Alarm{
		after: settleTime,
		Says: fmt.Sprintf("%s needs %s of memory and its limit is %s: it slows down, and the system may kill it.",
			m.Name, humanize.IBytes(m.Memory.Live), humanize.IBytes(m.Memory.Limit)),
		Do:      "Restart it with more memory, or give the largest spaces a --memory-limit (the console shows their sizes). Then check:",
		Command: v.command("status"),
	}
}

func backupOld(v *View, m *Member) Alarm {
	d := m.Disk
	if d == nil || d.CopyEvery <= 0 || !v.Formed || m.sample.Wall.Sub(d.Copied) < d.CopyEvery {
		return Alarm{}
	}
	when := "has never been copied"
	if !d.Copied.IsZero() {
		when = "was last copied " + rough(m.sample.Wall.Sub(d.Copied)) + " ago"
	}
	to := filepath.Join(d.Dir, "backup-"+v.At.UTC().Format("20060102-1504"))
	a := Alarm{
		Says:    fmt.Sprintf("The store of %s %s; a copy is due every %s.", m.Name, when, rough(d.CopyEvery)),
		Do:      "Make a copy, and move it to another machine afterwards:",
		Command: v.command("store snapshot " + shellWord(to) + " --member " + m.Name),
	}
	if m.sample.Certificate != nil { // users of a closed grid may not choose the folder
		a.Do = "Make a copy on its machine, and move it to another one afterwards:"
		a.Command = "spacegrid store snapshot " + shellWord(to) + " --member " + m.Name + " --admin " + shellWord(d.Dir)
	}
	return a
}

func certificateTrouble(_ *View, m *Member) Alarm {
	if m.sample == nil || m.sample.Certificate == nil || m.sample.Certificate.Trouble == "" {
		return Alarm{}
	}
	return Alarm{
		Says:    fmt.Sprintf("On %s, %s. Connections fail once a certificate has expired.", m.Name, m.sample.Certificate.Trouble),
		Do:      "Install valid certificate files; they are reloaded without a restart. Then check:",
		Command: commandAt(m.Peer, "cert status"),
	}
}

func moveBlocked(v *View, m *Member) Alarm {
	if m.Problem == "" {
		return Alarm{}
	}
	return Alarm{
		Says:    fmt.Sprintf("%s cannot accept a replica, which may block a repair or a drain: %s.", m.Name, m.Problem),
		Do:      "Free space on its disk, or check its network; the copy is retried within a minute. To see what is blocked:",
		Command: v.command("scale status"),
	}
}

// clocksApart compares with the median, so that the member whose clock is wrong is named
// whichever member looks.
func clocksApart(v *View, raise func(Alarm)) {
	var all []time.Duration
	for _, m := range v.Members {
		if m.sample != nil {
			all = append(all, m.ahead)
		}
	}
	slices.Sort(all)
	eachMember(func(v *View, m *Member) Alarm {
		if m.sample == nil {
			return Alarm{}
		}
		off, how := m.ahead-all[len(all)/2], "ahead of"
		if off < 0 {
			off, how = -off, "behind"
		}
		if off < clockSlack {
			return Alarm{}
		}
		return Alarm{
			after:   settleTime,
			Says:    fmt.Sprintf("The clock of %s is %s %s the others': leases that are given as a date, or that span a restart, expire at the wrong time.", m.Name, rough(off), how),
			Do:      "Correct the clock and synchronize it with NTP. Then check:",
			Command: v.command("doctor"),
		}
	})(v, raise)
}
