package overview

import (
	"cmp"
	"slices"
)

// sum fills in what follows from the members' samples. A replica is behind if its log ends before
// the place at which that of its leader ended some seconds ago; ends has those, by group.
func (v *View) sum(ends map[int]uint64) {
	content := map[int]*Content{}
	leaders := map[int]string{}
	for i := range v.Groups {
		g := &v.Groups[i]
		content[g.ID] = v.sumGroup(g, ends[g.ID])
		leaders[g.ID] = g.Leader
	}
	leads := map[string]int{}
	counted := true
	for id := range v.Partitions {
		p := &v.Partitions[id]
		leads[leaders[p.Group]]++
		if c := content[p.Group]; c == nil {
			counted = false
		} else if n, ok := c.Partitions[id]; ok {
			p.Entries = &n
		}
	}
	v.sumViews()
	if counted {
		v.sumSpaces(content)
		v.sumJobs(content)
	}
	for i := range v.Members {
		v.Members[i].sum(leads[v.Members[i].Name])
	}
	v.sumSinks()
	v.sumReaders()
	v.sumSite()
}

// sumGroup returns what the group holds, by its leader's account or else by that of a replica
// that is in step, nil if none says.
func (v *View) sumGroup(g *Group, end uint64) (content *Content) {
	for i := range g.Replicas {
		r := &g.Replicas[i]
		said := v.sampleOf(r.Member)
		s := said.group(g.ID)
		if r.State = replicaState(said, s, end); s == nil {
			continue
		}
		if s.Leader != "" && s.Term >= g.Term {
			g.Leader, g.Term = s.Leader, s.Term
		}
		if s.Role == "leader" {
			g.last, g.Differs, g.Differing = s.Last, s.State == StateDiffers, s.Differing
			content = cmp.Or(s.Content, content)
		} else if r.State == stateOK && r.Voter {
			content = cmp.Or(content, s.Content)
		}
	}
	return content
}

func replicaState(member *Sample, s *GroupSample, end uint64) string {
	switch {
	case member == nil:
		return stateSilent
	case s == nil:
		return stateStarting
	case s.State != "" && s.State != StateDiffers:
		return s.State
	case len(s.Copying) > 0:
		return stateCopying
	case s.Last < end:
		return stateBehind
	}
	return stateOK
}

func (v *View) sumSpaces(content map[int]*Content) {
	for i := range min(len(v.Spaces), MaxSpaces) {
		s := &v.Spaces[i]
		s.Size = &Size{}
		for _, c := range content {
			if c != nil {
				s.Entries += c.Spaces[s.Name].Entries
				s.Bytes += c.Spaces[s.Name].Bytes
				s.Hidden += c.Spaces[s.Name].Hidden
			}
		}
	}
}

func (m *Member) sum(leads int) {
	s := m.sample
	switch {
	case s == nil:
		m.State = stateSilent
		return
	case s.Stopping:
		m.State = stateStopping
	case s.Ready:
		m.State = stateReady
	default:
		m.State = stateStarting
	}
	m.Leads, m.Entries, m.Disk, m.Admission = &leads, s.Entries, s.Disk, s.Admission
	if p := s.Process; p != nil {
		m.Uptime, m.Memory = new(int64(p.Uptime.Seconds())), &p.Memory
	}
}

// kindStore is the kind of the sink that stands for the members' own stores.
const kindStore = "store"

func (v *View) sumSinks() {
	for i := range v.Sinks {
		sink := &v.Sinks[i]
		sink.Kind, sink.alarms = cmp.Or(sink.Kind, kindStore), map[string][]string{}
		for _, m := range v.Members {
			if m.sample == nil {
				continue
			}
			for _, s := range m.sample.Sinks {
				if s.Sink == sink.Name {
					sink.add(m.Name, &s)
				}
			}
		}
		if sink.Kind != kindStore {
			sink.State = cmp.Or(sink.State, stateStarting)
		}
	}
	// Members without a data directory have no store.
	v.Sinks = slices.DeleteFunc(v.Sinks, func(s Sink) bool { return s.State == "" })
}

func (sink *Sink) add(member string, s *SinkSample) {
	sink.State = WorseSinkState(sink.State, SinkState(s.State, s.Alarm))
	sink.Trouble = cmp.Or(sink.Trouble, s.Trouble)
	sink.warning = cmp.Or(sink.warning, s.Warning)
	if s.HostTerm > sink.hostTerm {
		sink.Host, sink.hostTerm = s.Host, s.HostTerm
	}
	sink.BacklogChanges += s.BacklogChanges
	sink.BacklogBytes += s.BacklogBytes
	sink.LagMillis = max(sink.LagMillis, s.LagMillis)
	sink.Rate += s.Rate
	sink.DeadLetters += s.DeadLetters
	sink.Parked += s.Parked
	for _, alarm := range s.Alarms {
		sink.alarms[alarm] = append(sink.alarms[alarm], member)
	}
}

// sinkStates go from good to bad. Beside the alarms of pumps there are two that are none: a
// pause, and trouble that has just begun.
var sinkStates = []string{stateOK, "behind", "refused", "retrying", "paused", "away", "held back"}

// SinkState says in a word how one member does with a sink, given the state and the worst alarm
// of its pump. A sink that is paused is not tried: that it was away before says nothing of now.
func SinkState(state, alarm string) string {
	switch {
	case state == "paused" && alarm != "held back":
		return "paused"
	case state == "failing":
		return WorseSinkState("retrying", alarm)
	}
	return WorseSinkState(stateOK, alarm)
}

// WorseSinkState returns the state that counts where two members have different ones.
func WorseSinkState(a, b string) string {
	if slices.Index(sinkStates, a) > slices.Index(sinkStates, b) {
		return a
	}
	return b
}
