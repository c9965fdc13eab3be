//go:build proof

package drills

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

const (
	raisedWithin = 15 * time.Second
	goneWithin   = 90 * time.Second
)

// trouble is something that has just been done to a cluster.
type trouble struct {
	*stage
	where string // that the alarm has to name
	// mend does what the advice asks of a person; nil if its command is all that it takes.
	mend func()
}

// Every alarm is raised in time and at its place, in doctor, status, the overview and the metrics
// alike. Its advice is followed, its command is run as doctor has printed it, and it goes.
func TestAlarms(t *testing.T) {
	all, seconds := figures(t), map[string]float64{}
	var byCommand, skipped []string
	for _, k := range overview.Kinds() {
		t.Run(k.Name, func(t *testing.T) {
			defer func() {
				if t.Skipped() {
					skipped = append(skipped, k.Name)
				}
			}()
			if troubles[k.Name] == nil {
				t.Fatal("nothing brings it about")
			}
			x := troubles[k.Name](t)
			raised := x.resolve(k.Name, raisedWithin)
			if x.mend == nil {
				byCommand = append(byCommand, k.Name)
			}
			seconds[k.Name] = raised.Round(100 * time.Millisecond).Seconds()
		})
	}
	all["kinds"], all["passed"], all["skipped"] = len(overview.Kinds()), len(seconds), skipped
	all["raised_after_s"], all["ended_by_command_alone"] = seconds, byCommand
}

// The short form of TestAlarms takes alarms that need neither root nor other programs, and does not
// check how soon they are raised.
func TestSomeAlarms(t *testing.T) {
	for _, name := range []string{"member-away", "apply-failed", "backup-old"} {
		t.Run(name, func(t *testing.T) { troubles[name](t).resolve(name, goneWithin) })
	}
}

// resolve waits up to limit for the alarm, follows its advice, and waits until it is gone. It returns
// how long the alarm took to be raised.
func (x trouble) resolve(name string, limit time.Duration) time.Duration {
	raised := x.await(limit, func() error { return x.is(name, true) })
	command := x.advice(name)
	if x.mend != nil {
		x.mend()
	}
	_, err := x.shell(command)
	x.must(err)
	gone := x.await(goneWithin, func() error { return x.is(name, false) })
	x.t.Logf("raised after %.1f s, gone %.1f s after its command", raised.Seconds(), gone.Seconds())
	return raised
}

// is fails unless the first member has the alarm at the trouble's place, or has it nowhere.
func (x trouble) is(name string, raised bool) error {
	v, err := x.view(0)
	found := false
	for _, a := range v.Alarms {
		found = found || a.Name == name && (!raised || a.Where == x.where)
	}
	if err == nil && found != raised {
		err = fmt.Errorf("the alarms are %+v", v.Alarms)
	}
	return err
}

// advice returns the command that doctor prints for an alarm, which the others have to show too.
func (x trouble) advice(name string) string {
	printed := regexp.MustCompile(fmt.Sprintf(`\w+: %s, %s, .*\n.*\n.*\n +(.*)`, name, x.where))
	doctor, status := x.run("spacegrid doctor || true"), x.run("spacegrid status --timeout 5s || true")
	metrics, _ := x.send(http.MethodGet, x.url(0, "/metrics"), "")
	m := printed.FindStringSubmatch(doctor)
	if m == nil || !printed.MatchString(status) || !strings.Contains(string(metrics), fmt.Sprintf("spacegrid_alarm{name=%q} 1", name)) {
		x.t.Fatalf("doctor, status or the metrics lack it:\n%s\n%s", doctor, status)
	}
	x.t.Log(m[0])
	return m[1]
}
