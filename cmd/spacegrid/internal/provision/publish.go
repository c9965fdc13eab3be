package provision

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
)

// noSignalTime is how long the signal may be missing before that is an alarm. It outlasts an election.
const noSignalTime = 10 * time.Second

// publication is what the provisioner has last written to the grid.
type publication struct {
	status  []byte // as JSON, without its time
	history autoscale.History
	pointAt time.Time
}

// publish writes the status when it has changed or a heartbeat is due, and extends the history.
func (p *provisioner) publish(ctx context.Context, now time.Time) {
	s, last := &p.status, &p.published
	p.setAlarms(p.findAlarms(now))
	if !p.claim.held(time.Now()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	s.Version, s.Processes = p.saved.Current, p.snapshot()
	if p.scaler != nil {
		s.Want = p.scaler.Count
	}
	if s.Decisions == nil {
		s.Decisions = []autoscale.Decision{}
	}
	timeless := *s
	timeless.At = time.Time{}
	if content, _ := json.Marshal(timeless); !bytes.Equal(content, last.status) || now.Sub(s.At) >= autoscale.Heartbeat { //nolint:errchkjson // PutStatus reports it
		s.At, last.status = now, content
		p.warn("publish the status", unitstore.PutStatus(ctx, p.grid, s))
	}
	if p.signal != nil && now.Sub(last.pointAt) >= autoscale.Heartbeat {
		var changed bool
		last.pointAt = now
		if last.history, changed = last.history.Add(p.signal.Load, p.declaration.Need(p.signal.Load, now).Need, now); changed {
			p.warn("publish the history", unitstore.PutHistory(ctx, p.grid, s.Unit, last.history))
		}
	}
}

func (p *provisioner) findAlarms(now time.Time) []autoscale.Alarm {
	alarms := []autoscale.Alarm{}
	raise := func(name, format string, args ...any) {
		if !hasAlarm(alarms, name) {
			alarms = append(alarms, autoscale.Alarm{Name: name, Says: fmt.Sprintf(format, args...)})
		}
	}
	for _, b := range []autoscale.Backoff{p.members.backoff, p.workers} {
		if b.Failures >= alarmFailures {
			raise(autoscale.AlarmFailing, "its processes have failed %d times in a row: %s", b.Failures, b.Cause)
		}
	}
	for _, m := range p.members.slots {
		if p.signal != nil && now.Sub(m.lastReady) >= p.file.ReadyWithin && m.name() != p.members.leaving {
			raise(autoscale.AlarmFailing, "member %s has not been ready with unit %s for over %v; its log is %s", m.name(), p.file.Unit, p.file.ReadyWithin, p.dir.logPath(m.name()))
		}
	}
	if u := p.status.Update; u.State == autoscale.UpdateIncomplete && u.Waits == "" {
		raise(autoscale.AlarmOutdated, "%s", u.Detail)
	}
	if p.scaler != nil && p.scaler.Ineffective != "" {
		raise(autoscale.AlarmIneffective, "%s", p.scaler.Ineffective)
	}
	if o := p.noSignal; !o.since.IsZero() && now.Sub(o.since) >= noSignalTime {
		raise(autoscale.AlarmNoSignal, "its load is unknown, so the number of workers stays as it is: %v", o.cause)
	}
	return alarms
}

// setAlarms also writes each change to the output, since the grid may be too ill to store it.
func (p *provisioner) setAlarms(alarms []autoscale.Alarm) {
	for _, a := range p.status.Alarms {
		if !hasAlarm(alarms, a.Name) {
			p.sayf("alarm %s has cleared", a.Name)
		}
	}
	for _, a := range alarms {
		if !hasAlarm(p.status.Alarms, a.Name) {
			p.sayf("alarm %s: %s", a.Name, a.Says)
		}
	}
	p.status.Alarms = alarms
}

func hasAlarm(alarms []autoscale.Alarm, name string) bool {
	return slices.ContainsFunc(alarms, func(a autoscale.Alarm) bool { return a.Name == name })
}
