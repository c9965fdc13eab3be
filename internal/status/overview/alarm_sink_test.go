package overview

import (
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// The alarm for a sink's warning says what is wrong, and advises foreign_rows only for rows that the sink did not write.
func TestWarningsOfSinks(t *testing.T) {
	for warning, want := range map[string]string{
		"table t has 3 rows that the sink did not write.":                 "foreign_rows",
		"field qty of space t had no column and was not written (add it)": "Add the column",
		"a resync has written whole entries in no order":                  "needs attention",
	} {
		a := sinkRefused(&View{}, &Sink{Name: "shop", warning: warning})
		text := a.Says + " " + a.Do
		if !strings.Contains(text, warning) || !strings.Contains(text, want) || want != "foreign_rows" && strings.Contains(text, "foreign_rows") {
			t.Errorf("%s: %s", warning, text)
		}
	}
}

// Entries that are known to differ from their rows raise an alarm.
func TestDifferencesOfReaders(t *testing.T) {
	const difference = "entries of table t have no row"
	if a := readerRefused(&View{}, &Reader{Name: "shop", Differences: []string{difference}}); !strings.Contains(a.Says, difference) {
		t.Errorf("%+v", a)
	}
}

// A driver's error of several lines fits into the line of an alarm.
func TestOneLine(t *testing.T) {
	if got := OneLine("failed to connect:\n\ta: refused\n\tb: refused\nagain"); got != "failed to connect: a: refused; b: refused; again" {
		t.Error(got)
	}
}

// An outage of a database raises one alarm, which says what the reader cannot do either.
func TestOneAlarmForAnOutage(t *testing.T) {
	reader := Reader{Name: "shop", Host: "m1", Trouble: "connection refused", Differences: []string{"the database cannot be read"}, IDTrouble: "orders has 3 left"}
	failing := Sink{Name: "shop", Trouble: "connection refused", alarms: map[string][]string{"away": {"m1"}}}
	paused, other, holding := failing, failing, failing
	holding.alarms = map[string][]string{"away": {"m1"}, "held back": {"m1"}}
	paused.Paused, other.Name = true, "audit"
	for name, x := range map[string]struct {
		sink Sink
		want []string
		says string
	}{
		"the sink has noticed": {failing, []string{"sink-away"}, "orders has 3 left"},
		"writes are held back": {holding, []string{"sink-held-back"}, "connection refused"},
		"the sink is idle":     {Sink{Name: "shop"}, []string{"reader-waiting"}, "connection refused"},
		"the sink is paused":   {paused, []string{"reader-waiting"}, "connection refused"},
		"another sink fails":   {other, []string{"sink-away", "reader-waiting"}, "Sink audit"},
	} {
		v := &View{Sinks: []Sink{x.sink}, Readers: []Reader{reader}}
		var names, says []string
		for _, k := range Kinds() {
			if strings.HasPrefix(k.Name, "sink-") || strings.HasPrefix(k.Name, "reader-") {
				k.find(v, func(a Alarm) { names, says = append(names, k.Name), append(says, a.Says) })
			}
		}
		if !slices.Equal(names, x.want) || !strings.Contains(says[0], x.says) {
			t.Errorf("%s: %v: %q", name, names, says)
		}
	}
}

// The alarms of a disk name the sink whose backlog fills it, and then do not advise deleting.
func TestDiskAlarmsNameTheBacklog(t *testing.T) {
	m := &Member{Name: "m1", Disk: &Disk{Total: 1 << 30, Free: 100 << 20}, sample: &Sample{Limits: Limits{Disk: budget.Full}}}
	for backlog, named := range map[uint64]bool{0: false, 1 << 20: false, 120 << 20: true} {
		v := &View{Sinks: []Sink{{Name: "audit", Flow: Flow{BacklogBytes: 1 << 30}}, {Name: "shop", Required: true, Flow: Flow{BacklogBytes: backlog}}}}
		for _, a := range []Alarm{writesRefused(v, m), diskFull(v, m)} {
			if strings.Contains(a.Says, "Sink shop") != named || strings.Contains(strings.ToLower(a.Do), "delete") == named {
				t.Errorf("with a backlog of %d: %+v", backlog, a)
			}
		}
	}
}
