package overview

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/cost"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// healthy returns three members that are well, before they are summed up.
func healthy() *View {
	v := &View{
		At: time.Now(), By: "m1", Addr: "10.0.0.1:7381", Formed: true, Level: 4, Copies: 3, Groups: []Group{{ID: 0}, {ID: 1}},
		Partitions: []Partition{{Group: 1}}, Spaces: []Space{{Name: "orders"}}, Sinks: []Sink{{Name: "shop", Kind: "postgres"}},
		Readers: []Reader{NewReader("stock", "postgres")},
	}
	for i, name := range []string{"m1", "m2", "m3"} {
		s := &Sample{
			Ready: true, Wall: v.At, Sinks: []SinkSample{{Sink: "shop", Alarm: "ok"}},
			Process: &Process{Memory: Memory{Live: 84 << 20, Limit: 100 << 20}}, Disk: &Disk{Dir: "/my data", Free: 10 << 30, Total: 100 << 30},
		}
		for g := range v.Groups {
			v.Groups[g].Replicas = append(v.Groups[g].Replicas, Replica{Member: name, Voter: true})
			s.Groups = append(s.Groups, GroupSample{Group: g, Role: []string{"leader", "follower", "follower"}[i], Leader: "m1", Term: 2, Last: 100})
		}
		// m2 is the host. The others have been replaced, and do not know it yet.
		s.Readers = []Reader{{Name: "stock", Host: name, Term: []uint64{1, 3, 2}[i]}}
		v.Members = append(v.Members, Member{Name: name, Version: "0.2.0", Level: new(4), sample: s})
	}
	return v
}

// Each condition raises its alarm at its place within ten seconds, and no other; it ends with it.
func TestEachConditionRaisesItsAlarm(t *testing.T) {
	conditions := map[string]func(v *View, m2 *Member){
		"":                           func(*View, *Member) {},
		"not-formed cluster":         func(v *View, _ *Member) { v.Formed = false },
		"partitions-missing cluster": func(_ *View, m *Member) { m.sample.Missing = "partition 3" },
		"replicas-differ group 1":    func(v *View, _ *Member) { v.Members[0].sample.Groups[1].State = StateDiffers },
		"name-used-twice member m2":  func(_ *View, m *Member) { m.sample.Twins = map[string]string{"m2": "10.0.0.9:7382"} },
		"member-away member m2":      func(_ *View, m *Member) { m.sample = nil },
		"disk-full member m2":        func(_ *View, m *Member) { m.sample.Disk.Free = fullDisk - 1 },
		"disk-filling member m2":     func(_ *View, m *Member) { m.sample.Disk.Free-- },
		"overloaded member m2":       func(_ *View, m *Member) { m.sample.Admission = &admission.Status{Overloaded: true} },
		"disk-slow member m2":        func(_ *View, m *Member) { m.sync = SlowSync },
		"memory-high member m2":      func(_ *View, m *Member) { m.sample.Process.Memory.Live = 85 << 20 },
		"writes-refused member m2":   func(_ *View, m *Member) { m.sample.Limits.Disk = budget.Full },
		"writes-refused member m2, memory-high member m2": func(_ *View, m *Member) { m.sample.Limits.Memory = budget.Full },
		"disk-filling member m1":                          func(v *View, _ *Member) { v.Members[0].sample.Limits.Disk = budget.High },
		"memory-high member m1":                           func(v *View, _ *Member) { v.Members[0].sample.Limits.Memory = budget.High },
		"replica-behind member m2":                        func(_ *View, m *Member) { m.sample.Groups[1].Last-- },
		"clocks-apart member m2":                          func(_ *View, m *Member) { m.ahead = -clockSlack },
		"backup-old member m2":                            func(_ *View, m *Member) { m.sample.Disk.CopyEvery = time.Hour },
		"site-sealed site east":                           func(_ *View, m *Member) { m.sample.Site = &Site{Name: "east", Sealed: "site east is sealed"} },
		"standby-behind site east":                        func(_ *View, m *Member) { m.sample.Site = &Site{Name: "east", Behind: true} },
		"standby-behind site west": func(_ *View, m *Member) {
			m.sample.Site = &Site{Name: "east", StoredLagSeconds: new(1.0), Standbys: []Standby{{Name: "west", Problem: "it is loading"}}}
		},
		"versions-differ cluster":       func(_ *View, m *Member) { m.Version, m.Level = "", new(0) },
		"upgrade-unfinished cluster":    func(v *View, _ *Member) { v.Level-- },
		"certificate-trouble member m2": func(_ *View, m *Member) { m.sample.Certificate = &Certificate{Trouble: "it expires"} },
		"move-blocked member m2":        func(_ *View, m *Member) { m.Problem = "no room" },
		"apply-failed member m2":        func(_ *View, m *Member) { m.sample.ApplyError = "grid.yaml: line 3: unknown key" },
		"copies-short cluster":          func(v *View, _ *Member) { v.Copies = 5 },
		"zone-risk cluster":             inZones("a", "a", "b"),
		"sink-held-back sink shop":      func(_ *View, m *Member) { m.sample.Sinks[0].Alarms = []string{"held back"} },
		"sink-away sink shop":           func(_ *View, m *Member) { m.sample.Sinks[0].Alarms = []string{"away", "behind"} },
		"sink-behind sink shop":         func(_ *View, m *Member) { m.sample.Sinks[0].Alarms = []string{"behind"} },
		"sink-refused sink shop":        func(_ *View, m *Member) { m.sample.Sinks[0].DeadLetters = 1 },
		"reader-waiting reader stock":   func(_ *View, m *Member) { m.sample.Readers[0].Trouble = "it is away" },
		"reader-behind reader stock":    func(_ *View, m *Member) { m.sample.Readers[0].RetainedBytes = readerRetained },
		"reader-refused reader stock":   func(_ *View, m *Member) { m.sample.Readers[0].DeadLetters = 1 },
		"reader-reloaded reader stock":  func(_ *View, m *Member) { m.sample.Readers[0].Reloaded = "the slot is gone" },
		"constraints-unchecked reader stock": func(_ *View, m *Member) {
			m.sample.Readers[0].Tables = []ReaderTable{{Table: "stock", Unguarded: []string{"no_overlap"}}}
		},
		"query-partial unit shop": func(_ *View, m *Member) {
			m.sample.Partial = []PartialQuery{{Unit: "shop", Function: "handler sell", Space: "orders"}}
		},
		"index-missing unit shop": withScans(minScannedEntries, minScans, cost.Search{Space: "customers", Equal: []string{"email"}}),
		"table-misfit unit shop":  func(_ *View, m *Member) { m.sample.Misfits = []Misfit{{Unit: "shop", Problem: "no column", More: 1}} },
		"sink-paused sink shop": func(v *View, m *Member) {
			v.Sinks[0].Paused, m.sample.Sinks[0].Alarms = true, []string{"away", "behind"}
		},
		"member-unreachable member m2, member-away member m2": func(v *View, m *Member) { m.sample, m.Gossip, m.Heard = nil, "alive", v.At },
		"no-leader group 1":    leaderless,
		"two-clusters cluster": func(_ *View, m *Member) { m.sample.Foreign = []string{"m4 at 10.0.0.4:7381"} },
		"majority-lost cluster": func(v *View, m *Member) {
			leaderless(v, m)
			m.sample.Emptied, v.Members[2].sample = []string{"m1", "m3"}, nil
		},
	}
	maps.Copy(conditions, viewConditions)
	maps.Copy(conditions, unitConditions)
	conditions["room-refusing room shop/sale"] = withRefusingRoom
	maps.Copy(conditions, jobConditions)
	tried := map[string]bool{}
	for want, bring := range conditions {
		var state alarms
		look(&state, 0, bring)
		var got []string
		for _, a := range look(&state, 10*time.Second, bring) {
			got, tried[a.Name] = append(got, a.Name+" "+a.Where), true
			if !strings.HasSuffix(a.Says, ".") || !strings.HasSuffix(a.Do, ":") || !strings.HasPrefix(a.Command, "spacegrid ") || strings.Contains(a.Command, " /my data") {
				t.Errorf("an alarm has a sentence, advice and a command: %+v", a)
			}
		}
		if after := look(&state, 11*time.Second, withView(func(*SpaceView) {})); strings.Join(got, ", ") != want || len(after) > 0 {
			t.Errorf("raised %q and left %v, want %q", got, after, want)
		}
	}
	for _, k := range Kinds() {
		if !tried[k.Name] {
			t.Errorf("nothing has raised %s", k.Name)
		}
	}
}

func leaderless(v *View, _ *Member) {
	for _, m := range v.Members {
		m.sample.Groups[1].Leader = ""
	}
}

// look returns the alarms of a healthy grid with a change, some time from now.
func look(state *alarms, in time.Duration, change func(*View, *Member)) []Alarm {
	v := healthy()
	v.At = v.At.Add(in)
	change(v, &v.Members[1])
	v.sum(map[int]uint64{1: 100})
	state.judge(v)
	return v.Alarms
}

// Elections raise nothing, however many there are.
func TestElectionsAreNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var state alarms
		for i, change := range []func(*View, *Member){leaderless, leaderless, func(*View, *Member) {}, leaderless, leaderless} {
			if got := look(&state, time.Duration(i)*SampleEvery, change); len(got) > 0 {
				t.Errorf("view %d: %v", i, got)
			}
		}
	})
}

// A group that is still empty, a replica on the move and a drained member that is stopped raise nothing.
func TestScalingIsNoAlarm(t *testing.T) {
	scaling := func(v *View, _ *Member) {
		v.Members = append(v.Members, Member{Name: "m4", sample: &Sample{}}, Member{Name: "m5", Place: placeLeaving})
		v.Groups[1].Replicas = append(v.Groups[1].Replicas, Replica{Member: "m4"})
		v.Groups = append(v.Groups, Group{ID: 2, Replicas: []Replica{{Member: "m4", Voter: true}}})
	}
	var state alarms
	look(&state, 0, scaling)
	if got := look(&state, time.Hour, scaling); len(got) > 0 {
		t.Error(got)
	}
}

// mixed is a cluster of this member, one of a release without samples, and one that hangs.
type mixed struct {
	monitor *Monitor
	samples atomic.Int64
}

func (c *mixed) Agreed() *View {
	v := healthy()
	for i := range v.Members {
		v.Members[i].sample = nil
	}
	return v
}

func (c *mixed) Sample() *Sample {
	c.samples.Add(1)
	return healthy().Members[0].sample
}

func (c *mixed) Ask(ctx context.Context, m *Member, what string) ([]byte, error) {
	switch m.Name + " " + what {
	case "m1 sample":
		s, _ := c.monitor.Sample(ctx)
		return json.Marshal(s)
	case "m1 log 0":
		return json.Marshal(c.monitor.Log(0))
	case "m2 sample":
		return nil, space.ErrInvalid
	case "m2 status":
		return []byte(`{"ready":true,"entries":7,"wall":"` + time.Now().Format(time.RFC3339) + `","groups":[{"group":0,"last":100},{"group":1,"last":100}]}`), nil
	case "m2 sinks":
		return []byte(`[{"sink":"shop","alarm":"ok","backlog_changes":5}]`), nil
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// Twenty who look cost as much as one; what is not said is unknown; rates and events come out.
func TestMonitorOfAMixedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := &mixed{}, Record(slog.New(slog.DiscardHandler))
		m := New(c, log)
		c.monitor = m
		log.With("member", "m1", "group", 1).Warn("hello", "err", "no luck")
		var pages sync.WaitGroup
		for range 20 {
			pages.Go(func() {
				for range 10 {
					m.View(t.Context())
					time.Sleep(time.Second / 2)
					m.Requests.Op("resp", "write").Add(10, "ok", time.Millisecond)
					time.Sleep(time.Second / 2)
				}
			})
		}
		pages.Wait()
		v, _ := m.View(t.Context())
		if n := c.samples.Load(); n != 11 {
			t.Errorf("%d samples for 11 rounds of looks", n)
		}
		if old := v.Members[1]; old.State != stateReady || *old.Entries != 7 || old.Memory != nil || old.Disk != nil || v.Spaces[0].Size != nil || v.Sinks[0].BacklogChanges != 5 {
			t.Errorf("of the older member: %+v in %+v", old, v)
		}
		if len(v.Alarms) != 1 || v.Alarms[0].Says != "m3 does not answer. 2 of 3 copies are left; the next loss stops writes." {
			t.Errorf("alarms: %+v", v.Alarms)
		}
		if points := m.History(0); len(points) != 10 || slices.ContainsFunc(points, func(p Point) bool { return p.Writes != 100 }) {
			t.Errorf("100 writes a second are plotted as %+v", points)
		}
		if e := m.Events(0); len(e) != 2 || e[0].Detail != `group=1 err="no luck"` || e[1].Member != "m3" || len(m.Events(e[0].ID)) != 1 {
			t.Errorf("events: %+v", e)
		}
	})
}

// However often somebody asks, a value is made once in its time, after a few at once.
func TestRationHoldsAgainstAFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, made := NewRationed[time.Time](), 0
		for range 1000 {
			if at, _ := RationedValue(t.Context(), r, time.Second, func() time.Time { made++; return time.Now() }); time.Since(at) > time.Second {
				t.Fatalf("a value is %s old", time.Since(at))
			}
			time.Sleep(10 * time.Millisecond)
		}
		if made != rationBurst+9 {
			t.Errorf("%d values in ten seconds", made)
		}
	})
}

// Events and points keep to their bounds.
func TestWhatIsKeptIsBounded(t *testing.T) {
	var e events
	var h history
	for i := range int64(4000) {
		e.add(Event{Says: strings.Repeat("ü", maxEventBytes)})
		h.add(Point{At: i * SampleEvery.Milliseconds()})
	}
	if all := e.after(0); len(all) != maxEvents || len(all[0].Says) > maxEventBytes || len(h.after(0)) != int(historyTime/SampleEvery) {
		t.Errorf("%d events of %d bytes, %d points", len(all), len(all[0].Says), len(h.after(0)))
	}
	if h.add(Point{At: 5}); len(h.after(0)) != 1 {
		t.Error("points of the future stay after the clock was set back")
	}
}
