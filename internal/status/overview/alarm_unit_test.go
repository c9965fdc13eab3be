package overview

// unitConditions are the rows about units in TestEachConditionRaisesItsAlarm. The alarms of a
// provisioner that is away are out of date, and one that was stopped is not away.
var unitConditions = map[string]func(*View, *Member){
	"unit-failing unit shop":        withUnit(ProvisionerRunning, "unit-failing"),
	"scaling-ineffective unit shop": withUnit(ProvisionerRunning, "scaling-ineffective"),
	"unit-no-signal unit shop":      withUnit(ProvisionerRunning, "unit-no-signal"),
	"provisioner-away unit shop":    withUnit(ProvisionerAway, "unit-failing"),
	"unit-outdated unit shop":       withUnit(ProvisionerRunning, "unit-outdated"),
	"unit-unready unit shop": func(_ *View, m *Member) {
		m.sample.Unready = []UnreadyUnit{{Unit: "shop", Instance: "w1", Why: "its view is stale"}}
	},
	// A deployment is an alarm only on a member that has been running for a while.
	"unit-unready unit slow": func(v *View, m *Member) {
		first := &v.Members[0]
		first.sample.Process, m.sample.Process = &Process{Uptime: deployGrace / 2}, &Process{Uptime: deployGrace}
		first.sample.Unready = []UnreadyUnit{{Unit: "fresh", Instance: first.Name, Why: "it opens its spaces", Deploying: true}}
		m.sample.Unready = []UnreadyUnit{{Unit: "slow", Instance: m.Name, Why: "it opens its spaces", Deploying: true}}
	},
}

func withUnit(state, alarm string) func(*View, *Member) {
	return func(v *View, _ *Member) {
		v.Units = []Unit{{Name: "shop", Provisioner: state, Alarms: map[string]string{alarm: "it is ill"}}, {Name: "retired", Provisioner: ProvisionerStopped}}
	}
}
