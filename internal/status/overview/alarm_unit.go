package overview

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// The states of a unit's provisioner.
const (
	ProvisionerRunning = "running"
	ProvisionerStopped = "stopped"
	ProvisionerAway    = "away" // silent, without having been stopped
)

// MaxUnreadyUnits limits Sample.Unready.
const MaxUnreadyUnits = 16

const (
	// unreadyGrace is how long an instance may be unready before that is an alarm. It outlasts an election.
	unreadyGrace = 10 * time.Second
	// deployGrace is the same for a member's deployment, which may have views to load.
	deployGrace = time.Minute
)

// UnreadyUnit is an instance of a unit that takes no calls.
type UnreadyUnit struct {
	Unit      string `json:"unit"`
	Instance  string `json:"instance"`
	Why       string `json:"why"`
	Deploying bool   `json:"deploying,omitempty"` // Why is then the step that the deployment is at
}

// Unit is a processing unit that has, or has had, a provisioner.
type Unit struct {
	Name        string `json:"name"`
	Provisioner string `json:"provisioner"` // its state

	Process string            `json:"-"` // names the provisioner, as in "process 7 on web1"
	Heard   time.Time         `json:"-"`
	Alarms  map[string]string `json:"-"` // the text of each that the provisioner has raised, by name
}

// UnitSource returns the units, by name.
type UnitSource func(context.Context) ([]Unit, error)

// WatchUnits makes units and their alarms part of every view.
func (m *Monitor) WatchUnits(source UnitSource) { m.units.Store(&source) }

// readUnits fills in the units. While the grid cannot be read they are absent, and other alarms say why.
func (m *Monitor) readUnits(ctx context.Context, v *View) {
	if source := m.units.Load(); source != nil {
		v.Units, _ = (*source)(ctx)
	}
}

// unitKind returns a kind of alarm that a running provisioner raises, and that a view only relays.
func unitKind(name, means, advice string) Kind {
	return Kind{name, false, 5 * time.Minute, means, func(v *View, raise func(Alarm)) {
		for _, u := range v.Units {
			if says, raised := u.Alarms[name]; raised && u.Provisioner == ProvisionerRunning {
				raise(u.alarm(v, fmt.Sprintf("Unit %s: %s.", u.Name, says), advice))
			}
		}
	}}
}

// unitUnready raises one alarm for each unit, with the reason of its first instance. It needs no provisioner.
func unitUnready(v *View, raise func(Alarm)) {
	byUnit := map[string][]UnreadyUnit{}
	for _, m := range v.Members {
		if m.sample != nil && !m.sample.Stopping {
			for _, u := range m.sample.Unready {
				byUnit[u.Unit] = append(byUnit[u.Unit], u)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byUnit)) {
		all := byUnit[name]
		// A rolling restart keeps some member deploying for a long time, so only that member's own uptime counts.
		all = slices.DeleteFunc(all, func(u UnreadyUnit) bool { return u.Deploying && v.uptimeOf(u.Instance) < deployGrace })
		if len(all) == 0 {
			continue
		}
		var instances []string
		for _, u := range all {
			instances = append(instances, u.Instance)
		}
		why := all[0].Why
		if all[0].Deploying {
			why = "it is still being deployed: " + why
		}
		slices.Sort(instances)
		a := (&Unit{Name: name}).alarm(v, fmt.Sprintf("Unit %s is not ready on %s, so calls wait, fail or go to other instances. On %s, %s.", name, list(instances), all[0].Instance, why),
			"Remove that cause, and the unit recovers by itself. If it does not, run unit restart, or restart the processes. To see all instances:")
		a.after = unreadyGrace
		raise(a)
	}
}

// uptimeOf returns how long a member has been running, or 0 if that is not known.
func (v *View) uptimeOf(member string) time.Duration {
	if s := v.sampleOf(member); s != nil && s.Process != nil {
		return s.Process.Uptime
	}
	return 0
}

func provisionerAway(v *View, raise func(Alarm)) {
	for _, u := range v.Units {
		if u.Provisioner == ProvisionerAway {
			raise(u.alarm(v,
				fmt.Sprintf("The provisioner of unit %s (%s) has been silent for %s: the unit's processes keep running, but are not scaled or restarted.",
					u.Name, u.Process, rough(v.At.Sub(u.Heard))),
				"Start spacegrid unit run there again, and it adopts them. Then check:"))
		}
	}
}

func (u *Unit) alarm(v *View, says, advice string) Alarm {
	return Alarm{Where: "unit " + u.Name, Says: says, Do: advice, Command: v.command("unit status " + shellWord(u.Name))}
}
