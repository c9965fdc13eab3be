package overview

import (
	"context"
	"fmt"
	"time"
)

// The states of a unit's provisioner.
const (
	ProvisionerRunning = "running"
	ProvisionerStopped = "stopped"
	ProvisionerAway    = "away" // silent, without having been stopped
)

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
