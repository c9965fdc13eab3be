package overview

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Alarm is a reason for an operator to act.
type Alarm struct {
	Name    string    `json:"name"`
	Grave   bool      `json:"grave"`   // somebody has to act now
	Where   string    `json:"where"`   // "cluster", "member m2", "group 3", "sink shop", "space carts" or "queue payments"
	Says    string    `json:"says"`    // what is, and what that means for the data
	Do      string    `json:"do"`      // what to do; it leads up to the command
	Command string    `json:"command"` // for a shell, as it stands
	Since   time.Time `json:"since"`

	after time.Duration // for how long it has to hold before it is raised
}

// Kind is one kind of alarm.
type Kind struct {
	Name  string // stays the same over releases: it is a label of a metric
	Grave bool
	For   time.Duration // how long it may last before an alert fires
	Means string
	// find reports where it holds in a view.
	find func(v *View, raise func(Alarm))
}

// Kinds lists all kinds of alarms, the gravest first.
func Kinds() []Kind {
	const minute = time.Minute
	return []Kind{
		{kindMajorityLost, true, minute, "A majority of a group has lost its data", majorityLost},
		{"two-clusters", true, minute, "Two clusters are behind the same seeds", twoClusters},
		{"not-formed", true, 5 * minute, "The members have not formed a cluster", notFormed},
		{"partitions-missing", true, minute, "Some partitions are missing from every store", partitionsMissing},
		{"no-leader", true, minute, "A group has no leader", noLeader},
		{"replicas-differ", true, minute, "Replicas have diverged and no majority agrees", replicasDiffer},
		{"site-sealed", true, minute, "A site refuses requests because another is, or may be, the primary", siteSealed},
		{"sink-held-back", true, minute, "Writes are rejected because a required sink is too far behind", eachSink(sinkHeldBack)},
		{"writes-refused", true, minute, "Writes are rejected because a member is out of memory or disk space", eachMember(writesRefused)},
		{"name-used-twice", true, minute, "Two processes use the same member name", eachMember(nameUsedTwice)},
		{"member-unreachable", true, 2 * minute, "A member is running but unreachable at its address", eachMember(memberUnreachable)},
		{"member-away", true, 5 * minute, "A member is not responding", eachMember(memberAway)},
		{"disk-full", true, minute, "A member's disk is nearly full", eachMember(diskFull)},
		{"memory-high", true, 5 * minute, "A member's memory is near its limit", eachMember(memoryHigh)},
		{"certificate-trouble", true, 15 * minute, "A certificate expires soon, or its new files were rejected", eachMember(certificateTrouble)},
		{"overloaded", false, minute, "A member refuses requests that it cannot answer in time", eachMember(overloaded)},
		{"room-refusing", false, 2 * minute, "A waiting room refuses visitors because their address has taken too many places", roomRefusing},
		{"standby-behind", false, minute, "A standby site or its backup lags, or the site could not take over", standbyBehind},
		{"sink-away", false, 5 * minute, "A sink is failing", eachSink(sinkAway)},
		{"sink-refused", false, 5 * minute, "A sink has rejected changes, or its table has rows that it did not write", eachSink(sinkRefused)},
		{"sink-paused", false, time.Hour, "A paused sink has a growing backlog", eachSink(sinkPaused)},
		{"sink-behind", false, 10 * minute, "A sink is lagging", eachSink(sinkBehind)},
		{"reader-waiting", false, 5 * minute, "A reader is failing, or no member runs it", eachReader(readerWaiting)},
		{"reader-behind", false, 10 * minute, "A reader is lagging, or the database keeps much log for it", eachReader(readerBehind)},
		{"reader-refused", false, 5 * minute, "A reader has left out rows that cannot be entries, or its tables have rejected transactions", eachReader(readerRefused)},
		{"constraints-unchecked", false, 15 * minute, "The grid acknowledges writes that a constraint of the database may refuse", eachReader(constraintsUnchecked)},
		{"query-partial", false, minute, "A unit's transactions search a space of which only some rows are in memory", queryPartial},
		{"index-missing", false, 15 * minute, "A unit often searches a large space without an index", indexMissing},
		{"table-misfit", false, minute, "A unit's structs no longer fit its tables", tableMisfit},
		{"reader-reloaded", false, minute, "A reader has lost its position and loaded its tables again", eachReader(readerReloaded)},
		{"replica-behind", false, 15 * minute, "A member's replicas are out of sync", eachMember(replicaBehind)},
		{"copies-short", false, 15 * minute, "There are fewer members than configured copies", copiesShort},
		{"zone-risk", false, time.Hour, "The loss of one zone would stop a group", zoneRisk},
		{"move-blocked", false, 2 * minute, "A member cannot accept a replica", eachMember(moveBlocked)},
		{"writes-pending", false, 2 * minute, "Writes to an eventual space are not being committed", eachViewed(writesPending)},
		{"writes-held", false, 2 * minute, "Writes to an eventual space are held back because a clock is ahead", eachViewed(writesHeld)},
		{"collisions-dropped", false, minute, "The full journal of an eventual space drops collisions", eachViewed(collisionsDropped)},
		{"view-stale", false, 5 * minute, "A member's view of a space is stale", eachViewed(viewStale)},
		{"space-filling", false, 15 * minute, "A space is near the size at which it refuses writes", spacesFilling},
		{"jobs-dead", false, minute, "A queue has jobs that are out of attempts", jobsDead},
		{"jobs-old", false, 5 * minute, "Jobs of a queue are not being claimed in time, or wait too long for the tables", jobsOld},
		{"queue-unfit", false, minute, "A queue is missing, or its settings stop or delete its jobs", queueUnfit},
		{"schedule-late", false, 5 * minute, "A scheduled run keeps failing, or no process runs it", scheduleLate},
		{"unit-unready", false, 5 * minute, "An instance of a unit takes no calls, or a member is slow to deploy it", unitUnready},
		unitKind("unit-outdated", "An update has left instances on another version",
			"Restart those instances with the new program, or run unit rollback. Then check:"),
		unitKind("unit-failing", "The processes of a unit keep ending, or do not become ready",
			"Read that log and fix the cause, or update the program. Restarts go on by themselves. Then check:"),
		unitKind("scaling-ineffective", "More instances of a unit do not complete more calls",
			"Look for a slow dependency, a hot key, or a machine with no processor to spare. Scaling up is tried again every minute. To see the load:"),
		unitKind("unit-no-signal", "A provisioner cannot read the load of its unit",
			"Start a majority of the members, fix the network, or finish the upgrade. Then check:"),
		{"provisioner-away", false, 5 * minute, "The provisioner of a unit has died or hangs", provisionerAway},
		{"apply-failed", false, 5 * minute, "A member cannot apply its --apply file", eachMember(applyFailed)},
		{"disk-filling", false, 15 * minute, "A member's disk is filling up", eachMember(diskFilling)},
		{"disk-slow", false, 5 * minute, "A member's disk is slow to sync", eachMember(diskSlow)},
		{"clocks-apart", false, 10 * minute, "A member's clock differs from the others'", clocksApart},
		{"backup-old", false, time.Hour, "A backup is overdue, failing or has a gap", backupsOld},
		{"versions-differ", false, time.Hour, "The members run different releases", versionsDiffer},
		{"upgrade-unfinished", false, 24 * time.Hour, "All members support a higher level than the cluster uses", upgradeUnfinished},
	}
}

// defaultAddr is where commands look for a member unless they are told.
const defaultAddr = "127.0.0.1:7381"

// command returns a command line that reaches the grid.
func (v *View) command(args string) string { return commandAt(v.Addr, args) }

func commandAt(addr, args string) string {
	if addr != "" && addr != defaultAddr {
		args += " --addr " + shellWord(addr)
	}
	return "spacegrid " + args
}

// remindOfLogin says in the advice of a closed grid that its command takes a login.
func (v *View) remindOfLogin(a *Alarm) {
	own := v.sampleOf(v.By)
	if own != nil && own.Certificate != nil && !strings.Contains(a.Command, " --admin ") && !strings.Contains(a.Command, " --dir ") {
		a.Do = strings.TrimSuffix(a.Do, ":") + " (needs a login or --admin):"
	}
}

// LogInBy gives the commands of the alarms the flags by which their reader has logged in.
func (v *View) LogInBy(flags []string) {
	for i := range v.Alarms {
		c := &v.Alarms[i].Command
		if strings.Contains(*c, " --admin ") {
			continue
		}
		if slices.Contains(flags, "--admin") {
			*c, _, _ = strings.Cut(*c, " --addr ")
		}
		for _, word := range flags {
			*c += " " + shellWord(word)
		}
	}
}

// place is what makes two alarms the same one.
type place struct{ name, where string }

// alarms remembers since when each condition holds.
type alarms struct {
	since  map[place]time.Time
	raised []Alarm
}

// judge gives a view its alarms, and returns those that have begun and ended with it. An election
// or a slow answer raises none: most conditions have to hold in all views of some seconds.
func (s *alarms) judge(v *View) (begun, ended []Alarm) {
	since := map[place]time.Time{}
	v.Alarms = []Alarm{}
	for _, k := range Kinds() {
		if v.survivor() != nil && explainedByLostMajority(k.Name) {
			continue
		}
		k.find(v, func(a Alarm) {
			at := place{k.Name, a.Where}
			since[at] = cmp.Or(s.since[at], v.At)
			a.Name, a.Grave, a.Since, a.Says = k.Name, k.Grave, since[at], OneLine(a.Says)
			v.remindOfLogin(&a)
			switch {
			case has(s.raised, at):
			case v.At.Sub(a.Since) < a.after:
				return
			default:
				begun = append(begun, a)
			}
			v.Alarms = append(v.Alarms, a)
		})
	}
	for _, a := range s.raised {
		if !has(v.Alarms, place{a.Name, a.Where}) {
			ended = append(ended, a)
		}
	}
	s.since, s.raised = since, v.Alarms
	return begun, ended
}

func has(list []Alarm, at place) bool {
	return slices.ContainsFunc(list, func(a Alarm) bool { return place{a.Name, a.Where} == at })
}

// OneLine joins the lines of a message, such as the error of a driver that has tried several addresses.
func OneLine(message string) string {
	return strings.NewReplacer(":\n\t", ": ", "\n\t", "; ", "\n", "; ").Replace(message)
}
