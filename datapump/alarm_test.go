package datapump

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"
)

// An alarm begins when its limit is reached and ends when all is well again, which for
// a sink that is behind is at half of the limit. What lasts is not told twice.
func TestAlarms(t *testing.T) {
	a := alarms{limits: AlarmLimits{Lag: 10 * time.Second, Bytes: 1000, Away: 3 * time.Second}}
	at := func(lag time.Duration, bytes, dead uint64, err error) Status {
		return Status{Err: err, Partitions: []PartitionStatus{{Lag: lag, BacklogBytes: bytes, DeadLetters: dead}, {}}}
	}
	down := errors.New("down")
	now := time.Unix(1, 0)
	for _, x := range []struct {
		status   Status
		heldBack bool
		want     string // what begins, after a + each, and ends, after a -
		worst    Alarm
	}{
		{at(9*time.Second, 999, 0, nil), false, "", AlarmNone},
		{at(10*time.Second, 0, 0, nil), false, "+behind", AlarmBehind},
		{at(20*time.Second, 5000, 0, nil), false, "", AlarmBehind},
		{at(6*time.Second, 0, 0, nil), false, "", AlarmBehind},
		{at(0, 600, 0, nil), false, "", AlarmBehind},
		{at(0, 499, 0, nil), false, "-behind", AlarmNone},
		{at(0, 1000, 0, down), false, "+behind", AlarmBehind},
		{at(0, 0, 0, down), false, "-behind", AlarmNone},
		{at(0, 0, 0, nil), false, "", AlarmNone}, // it was away for two seconds
		{at(0, 0, 0, down), false, "", AlarmNone},
		{at(0, 0, 0, down), false, "", AlarmNone},
		{at(0, 0, 0, down), false, "", AlarmNone},
		{at(0, 0, 1, down), false, "+refused +away", AlarmAway},
		{at(time.Minute, 0, 1, down), true, "+behind +held back", AlarmHeldBack},
		{at(time.Minute, 0, 1, nil), true, "-away", AlarmHeldBack},
		{at(0, 0, 0, nil), false, "-behind -refused -held back", AlarmNone},
	} {
		begun, ended := a.judge(now, &x.status, x.heldBack)
		var got []string
		for _, b := range begun {
			got = append(got, "+"+b.String())
		}
		for _, e := range ended {
			got = append(got, "-"+e.String())
		}
		x.status.Alarms = a.inForce()
		if text := strings.Join(got, " "); text != x.want || x.status.Alarm() != x.worst {
			t.Errorf("%v: %q, the worst is %v, want %q, %v", now.Unix(), text, x.status.Alarm(), x.want, x.worst)
		}
		now = now.Add(time.Second)
	}
}

// What goes wrong between a pump and its sink is said in a sentence.
func TestTrouble(t *testing.T) {
	broken := fmt.Errorf("write failed: %w", &net.OpError{Op: "write", Err: syscall.EPIPE})
	for _, x := range []struct {
		err  error
		want string
	}{
		{broken, "the sink has ended the connection"},
		{&PartitionError{Partition: 3, Err: broken}, "the sink has ended the connection"},
		{fmt.Errorf("ask: %w", context.DeadlineExceeded), "does not answer in time"},
		{ErrFenced, ErrFenced.Error()},
	} {
		if got := Trouble(x.err); !strings.Contains(got, x.want) || strings.Contains(got, "broken pipe") {
			t.Errorf("%v is said as %q", x.err, got)
		}
	}
}

// The store of a member that has joined lacks everything at first. That is no news while it is being filled.
func TestAFirstFillIsNoAlarm(t *testing.T) {
	for name, x := range map[string]struct {
		change func(*Status, *PartitionStatus)
		want   Alarm
	}{
		"under way":       {func(*Status, *PartitionStatus) {}, AlarmNone},
		"for too long":    {func(_ *Status, p *PartitionStatus) { p.Lag = 5 * time.Minute }, AlarmBehind},
		"not the first":   {func(_ *Status, p *PartitionStatus) { p.Watermark = 1 }, AlarmBehind},
		"from the log":    {func(_ *Status, p *PartitionStatus) { p.State = Following }, AlarmBehind},
		"in trouble":      {func(_ *Status, p *PartitionStatus) { p.Err = errors.New("no") }, AlarmBehind},
		"the sink fails":  {func(s *Status, _ *PartitionStatus) { s.Err = errors.New("down") }, AlarmBehind},
		"paused":          {func(s *Status, _ *PartitionStatus) { s.Paused = true }, AlarmBehind},
		"another is late": {func(s *Status, _ *PartitionStatus) { s.Partitions[1].Lag = time.Minute }, AlarmBehind},
	} {
		s := Status{Partitions: []PartitionStatus{{State: Resyncing, Lag: time.Minute, BacklogBytes: 1 << 30}, {}}}
		x.change(&s, &s.Partitions[0])
		a := alarms{limits: AlarmLimits{}.withDefaults()}
		s.Alarms, _ = a.judge(time.Unix(1, 0), &s, false)
		if s.Alarm() != x.want {
			t.Errorf("%s: %v, want %v", name, s.Alarm(), x.want)
		}
	}
}
