package overview

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/internal/autoscale"
)

// Unit is a processing unit that has, or has had, a provisioner.
type Unit struct {
	Name        string `json:"name"`
	Provisioner string `json:"provisioner"` // running, stopped or away

	status autoscale.Status
}

// UnitSource returns what the provisioners of units have published.
type UnitSource func(context.Context) ([]autoscale.Status, error)

// WatchUnits makes units and their alarms part of every view.
func (m *Monitor) WatchUnits(source UnitSource) { m.units.Store(&source) }

// readUnits fills in the units. While the grid cannot be read they are absent, and other alarms say why.
func (m *Monitor) readUnits(ctx context.Context, v *View) {
	source := m.units.Load()
	if source == nil {
		return
	}
	statuses, _ := (*source)(ctx)
	for _, s := range statuses {
		u := Unit{Name: s.Unit, Provisioner: "running", status: s}
		if s.Stopped {
			u.Provisioner = "stopped"
		} else if s.Away(v.At) {
			u.Provisioner = "away"
		}
		v.Units = append(v.Units, u)
	}
}

// unitAlarm relays an alarm that a running provisioner has raised.
func unitAlarm(name, advice string) func(*View, func(Alarm)) {
	return func(v *View, raise func(Alarm)) {
		for _, u := range v.Units {
			for _, a := range u.status.Alarms {
				if a.Name == name && !u.status.Away(v.At) {
					raise(u.alarm(v, fmt.Sprintf("Unit %s: %s.", u.Name, a.Says), advice))
				}
			}
		}
	}
}

func provisionerAway(v *View, raise func(Alarm)) {
	for _, u := range v.Units {
		if s := &u.status; s.Away(v.At) {
			raise(u.alarm(v,
				fmt.Sprintf("The provisioner of unit %s (process %d on %s) has been silent for %s: its processes keep running, but are not scaled or restarted.",
					u.Name, s.PID, s.Host, rough(v.At.Sub(s.At))),
				"Start spacegrid unit run there again, and it adopts them. Then check:"))
		}
	}
}

func (u *Unit) alarm(v *View, says, advice string) Alarm {
	return Alarm{Where: "unit " + u.Name, Says: says, Do: advice, Command: v.command("unit status " + shellWord(u.Name))}
}
