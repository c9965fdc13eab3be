package overview

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/autoscale"
)

// unitConditions are the rows about units in TestEachConditionRaisesItsAlarm. The alarms of a
// provisioner that is away are out of date, and one that was stopped is not away.
var unitConditions = map[string]func(*View, *Member){
	"unit-failing unit shop":        withUnit(0, autoscale.AlarmFailing),
	"scaling-ineffective unit shop": withUnit(0, autoscale.AlarmIneffective),
	"unit-no-signal unit shop":      withUnit(9*time.Second, autoscale.AlarmNoSignal),
	"provisioner-away unit shop":    withUnit(10*time.Second, autoscale.AlarmFailing),
}

func withUnit(age time.Duration, alarm string) func(*View, *Member) {
	return func(v *View, _ *Member) {
		v.Units = []Unit{
			{Name: "shop", status: autoscale.Status{At: v.At.Add(-age), Alarms: []autoscale.Alarm{{Name: alarm, Says: "it is ill"}}}},
			{Name: "retired", status: autoscale.Status{Stopped: true}},
		}
	}
}
