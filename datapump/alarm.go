package datapump

import (
	"cmp"
	"context"
	"slices"
	"time"
)

const (
	// DefaultAlarmLag is how old a change may be that a sink has not got.
	DefaultAlarmLag = 10 * time.Second
	// DefaultAlarmBytes is how much may wait for a sink: an eighth of what a member
	// keeps before it holds writes back.
	DefaultAlarmBytes = 64 << 20
	// DefaultAlarmAway is for how long a sink may fail: a restart of it is no news.
	DefaultAlarmAway = 3 * time.Second
	// alarmEvery is how often a pump looks for alarms.
	alarmEvery = time.Second
	// fillLags is how many times the limit of the lag a new sink may take to be filled.
	fillLags = 30
)

// Alarm is a reason for an operator to look at a sink.
type Alarm uint8

// The alarms, from what may wait to what hurts already.
const (
	AlarmNone     Alarm = iota
	AlarmBehind         // its lag or its backlog is above its limit
	AlarmRefused        // it has refused changes, or a whole partition, for good
	AlarmAway           // it has failed for some time
	AlarmHeldBack       // writes are held back because of it
	alarmKinds
)

// Alarms lists all of them.
func Alarms() []Alarm { return []Alarm{AlarmBehind, AlarmRefused, AlarmAway, AlarmHeldBack} }

// String returns the word used in status and metrics.
func (a Alarm) String() string {
	return [...]string{
		AlarmNone: "ok", AlarmBehind: "behind", AlarmRefused: "refused", AlarmAway: "away", AlarmHeldBack: "held back",
	}[a]
}

// AlarmLimits say what is worth an alarm. A zero field means its default.
type AlarmLimits struct {
	Lag   time.Duration // default DefaultAlarmLag
	Bytes uint64        // of the backlog; default DefaultAlarmBytes
	Away  time.Duration // default DefaultAlarmAway
}

func (l AlarmLimits) withDefaults() AlarmLimits {
	return AlarmLimits{
		Lag: cmp.Or(l.Lag, DefaultAlarmLag), Bytes: cmp.Or(l.Bytes, DefaultAlarmBytes), Away: cmp.Or(l.Away, DefaultAlarmAway),
	}
}

// alarms are those in force. It is a value: time and status are passed in.
type alarms struct {
	limits  AlarmLimits
	since   [alarmKinds]time.Time // zero: not in force
	failing time.Time             // since when the sink is in trouble; zero: it is not
}

// judge brings the alarms up to date and returns those that have begun or ended. One
// for a sink that is behind ends at half of what it began at, so that it does not come
// and go.
func (a *alarms) judge(now time.Time, s *Status, heldBack bool) (begun, ended []Alarm) {
	lag, bytes, refused := s.totals(fillLags * a.limits.Lag)
	share := time.Duration(1)
	if !a.since[AlarmBehind].IsZero() {
		share = 2
	}
	switch {
	case s.Err == nil:
		a.failing = time.Time{}
	case a.failing.IsZero():
		a.failing = now
	}
	is := [alarmKinds]bool{
		AlarmBehind:   lag >= a.limits.Lag/share || bytes >= a.limits.Bytes/uint64(share),
		AlarmRefused:  refused,
		AlarmAway:     s.Err != nil && now.Sub(a.failing) >= a.limits.Away,
		AlarmHeldBack: heldBack,
	}
	for _, x := range Alarms() {
		switch was := !a.since[x].IsZero(); {
		case is[x] && !was:
			a.since[x] = now
			begun = append(begun, x)
		case was && !is[x]:
			a.since[x] = time.Time{}
			ended = append(ended, x)
		}
	}
	return begun, ended
}

// inForce returns the alarms, the worst first.
func (a *alarms) inForce() (list []Alarm) {
	for _, x := range slices.Backward(Alarms()) {
		if !a.since[x].IsZero() {
			list = append(list, x)
		}
	}
	return list
}

// watch looks for alarms until ctx ends: a sink that hangs, or has nothing to do
// because everything is held back, must not keep them from being raised.
func (p *Pump) watch(ctx context.Context) {
	ticker := time.NewTicker(alarmEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			p.judge()
		}
	}
}

// judge says of each alarm when it begins and when it ends.
func (p *Pump) judge() {
	s := p.Status()
	heldBack := p.cfg.HeldBack != nil && p.cfg.HeldBack()
	p.mu.Lock()
	begun, ended := p.mu.alarms.judge(p.cfg.Now(), &s, heldBack)
	p.mu.Unlock()
	lag, bytes, _ := s.totals(0)
	for _, x := range begun {
		log := p.cfg.Logger.With("sink", p.cfg.Name, "alarm", x.String(), "lag", lag.Round(time.Millisecond), "backlog_bytes", bytes)
		if s.Err != nil {
			log = log.With("error", s.Err)
		}
		log.Warn("datapump: a sink needs attention: spacegrid pump status says what to do")
	}
	for _, x := range ended {
		p.cfg.Logger.Info("datapump: a sink is well again", "sink", p.cfg.Name, "alarm", x.String())
	}
}
