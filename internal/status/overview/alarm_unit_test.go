package overview

// unitConditions are the rows about units in TestEachConditionRaisesItsAlarm. The alarms of a
// provisioner that is away are out of date, and one that was stopped is not away.
var unitConditions = map[string]func(*View, *Member){
	"unit-failing unit shop":        withUnit(ProvisionerRunning, "unit-failing"),
	"scaling-ineffective unit shop": withUnit(ProvisionerRunning, "scaling-ineffective"),
	"unit-no-signal unit shop":      withUnit(ProvisionerRunning, "unit-no-signal"),
	"provisioner-away unit shop":    withUnit(ProvisionerAway, "unit-failing"),
}

func withUnit(state, alarm string) func(*View, *Member) {
	return func(v *View, _ *Member) {
		v.Units = []Unit{{Name: "shop", Provisioner: state, Alarms: map[string]string{alarm: "it is ill"}}, {Name: "retired", Provisioner: ProvisionerStopped}}
	}
}
