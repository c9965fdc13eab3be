package overview

import (
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
)

// The alarms of replicated and eventual spaces.

const (
	// longPending is the age at which a pending write raises an alarm. It outlasts an election.
	longPending = 10 * time.Second
	// staleAge is the age at which a view raises an alarm. Reads fail from then on by default.
	staleAge = 5 * time.Second
	// sizeShare is the percentage of its maximum size at which a space raises an alarm.
	sizeShare = 80
)

// eachViewed checks an alarm for every space that has views. An alarm without text is not raised.
func eachViewed(find func(*View, *SpaceViews) Alarm) func(*View, func(Alarm)) {
	return func(v *View, raise func(Alarm)) {
		for _, s := range v.Spaces {
			if s.Views == nil {
				continue
			}
			if a := find(v, s.Views); a.Says != "" {
				a.Where = "space " + s.Name
				raise(a)
			}
		}
	}
}

func writesPending(v *View, s *SpaceViews) Alarm {
	members := s.where(func(m SpaceView) bool { return m.Eventual != nil && m.Eventual.PendingSeconds >= longPending.Seconds() })
	if len(members) == 0 {
		return Alarm{}
	}
	return Alarm{
		Says: fmt.Sprintf("Space %s has %s on %s, the oldest for %s: sinks and watches do not see pending writes, and they are lost with the members that hold them.",
			s.Space, some(s.Eventual.Pending, "pending write"), list(members), roughSeconds(s.Eventual.PendingSeconds)),
		Do:      "Keep those members running. Start a majority of the members, fix the network, or bring back a required sink. Then check:",
		Command: v.command("status"),
	}
}

func viewStale(v *View, s *SpaceViews) Alarm {
	a := Alarm{
		Do:      "Start a majority of the members, or fix the network. The view then catches up by itself. To see its age:",
		Command: v.command("space describe " + shellWord(s.Space)),
	}
	if old := s.where(func(m SpaceView) bool { return m.AgeSeconds >= staleAge.Seconds() }); len(old) > 0 {
		age := 0.0
		for _, name := range old {
			age = max(age, s.Members[name].AgeSeconds)
		}
		a.Says = fmt.Sprintf("The view of space %s on %s is up to %s old: reads from it miss newer writes, or fail if they limit its age.", s.Space, list(old), roughSeconds(age))
	} else if loading := s.where(func(m SpaceView) bool { return m.AgeSeconds < 0 }); len(loading) > 0 {
		a.after = catchUpTime
		a.Says = fmt.Sprintf("The view of space %s on %s has not caught up since it was opened: reads from it wait, fail or miss writes.", s.Space, list(loading))
	}
	return a
}

func spaceFilling(v *View, s *SpaceViews) Alarm {
	if s.MaxSize <= 0 || float64(s.Bytes)*100 < float64(s.MaxSize)*sizeShare {
		return Alarm{}
	}
	means := "at that size, writes that grow it are refused"
	if s.Bytes >= s.MaxSize {
		means = "writes that grow it are refused"
	}
	doubled := 2*max(s.Bytes, s.MaxSize) + humanize.MiByte - 1
	return Alarm{
		Says: fmt.Sprintf("Space %s holds %s, and its maximum size is %s: %s.",
			s.Space, humanize.IBytes(uint64(s.Bytes)), humanize.IBytes(uint64(s.MaxSize)), means),
		Do:      "Delete entries, or raise the size if every member and worker has the memory for it:",
		Command: v.command(fmt.Sprintf("space alter %s --max-size %dMiB", shellWord(s.Space), doubled/humanize.MiByte)),
	}
}

// collisionsDropped ends early when the journal is emptied, because somebody has then dealt with it.
func collisionsDropped(v *View, s *SpaceViews) Alarm {
	journal := s.Space + "-collisions"
	emptied := func(x Space) bool { return x.Name == journal && x.Size != nil && x.Entries == 0 }
	if s.Eventual == nil || !s.Eventual.Dropping || slices.ContainsFunc(v.Spaces, emptied) {
		return Alarm{}
	}
	return Alarm{
		Says: fmt.Sprintf("The journal of space %s is full and has dropped %s: those lost writes cannot be replayed.",
			s.Space, some(uint64(s.Eventual.Dropped), "collision")),
		Do:      fmt.Sprintf("Replay the writes that matter, and take the other entries from the space %s. To list them:", journal),
		Command: v.command("collisions " + shellWord(s.Space)),
	}
}

func writesHeld(v *View, s *SpaceViews) Alarm {
	members := s.where(func(m SpaceView) bool { return m.Eventual != nil && m.Eventual.ClockAhead })
	if len(members) == 0 {
		return Alarm{}
	}
	return Alarm{
		Says:    fmt.Sprintf("Writes to space %s are held back by %s, because their writer's clock is ahead: they stay pending until their time has come.", s.Space, list(members)),
		Do:      "Keep the writer running, and synchronize the members' clocks with NTP. The log names the writer:",
		Command: v.command("events"),
	}
}

func roughSeconds(s float64) string { return rough(time.Duration(s * float64(time.Second))) }
