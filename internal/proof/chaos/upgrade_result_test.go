//go:build proof

package chaos

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

// Nothing that was broken, unclear or too little passes for a good upgrade, and what was
// broken counts for more than what was unclear.
func TestUpgradeOutcome(t *testing.T) {
	good := UpgradeResult{Requests: 1000, DigestsEqual: true, load: 10 * time.Second}
	for name, test := range map[string]struct {
		change func(*UpgradeResult)
		err    error
		want   Outcome
	}{
		"good":               {func(*UpgradeResult) {}, nil, Passed},
		"lost":               {func(r *UpgradeResult) { r.AcknowledgedLost = 1 }, nil, Failed},
		"twice":              {func(r *UpgradeResult) { r.HandedOutTwice = 1 }, nil, Failed},
		"violation":          {func(r *UpgradeResult) { r.violatef("x") }, nil, Failed},
		"digests":            {func(r *UpgradeResult) { r.DigestsEqual = false }, nil, Failed},
		"set aside":          {func(r *UpgradeResult) { r.SetAside = 1 }, nil, Failed},
		"stores":             {func(r *UpgradeResult) { r.StoreDiffers = 1 }, nil, Failed},
		"request":            {func(r *UpgradeResult) { r.RequestsFailed = 1 }, nil, Failed},
		"not ready":          {func(*UpgradeResult) {}, errors.Join(errors.New("x"), &brokenError{errors.New("y")}), Failed},
		"no cluster":         {func(*UpgradeResult) {}, &invalidError{errors.New("x")}, Invalid},
		"held up":            {func(r *UpgradeResult) { r.RequestsFailed, r.Stall = 1, 5 }, nil, Invalid},
		"idle":               {func(r *UpgradeResult) { r.load = time.Hour }, nil, Invalid},
		"unread":             {func(r *UpgradeResult) { r.unknown = 1 }, nil, Unknown},
		"lost, and held up":  {func(r *UpgradeResult) { r.AcknowledgedLost, r.Stall = 1, 5 }, errors.New("x"), Failed},
		"a workload is idle": {func(r *UpgradeResult) { r.judged("set", &workload.Verdict{}) }, nil, Unknown},
	} {
		r := good
		test.change(&r)
		if r.end(test.err, DefaultMinRate); r.Outcome != test.want || (r.Reason == "") != (test.want == Passed) {
			t.Errorf("%s: %s %q, want %s", name, r.Outcome, r.Reason, test.want)
		}
	}
}

// Requests of clients that repeat them count, with the longest time that one took; those
// through a member's own doors do not, nor do a watcher's notes.
func TestUpgradeRequests(t *testing.T) {
	var r UpgradeResult
	r.requested(&workload.List{}, []*workload.Op{{Kind: "txn", Door: workload.DoorGo, Return: int64(2 * time.Second)}})
	r.requested(&workload.Set{}, []*workload.Op{
		{Kind: "add", Door: workload.DoorGo, Return: int64(1500 * time.Millisecond)},
		{Kind: "add", Door: workload.DoorGo, Return: int64(patience), Unserved: true, Error: "nobody answers"},
		{Kind: "get", Door: workload.DoorRESP, Return: int64(time.Minute), Unserved: true},
		{Kind: "watch", Return: int64(time.Minute)},
	})
	if r.Requests != 3 || r.RequestsFailed != 1 || r.Slowest != 1.5 || r.SlowestTxn != 2 || len(r.Complaints) != 1 {
		t.Errorf("%+v", r)
	}
}

// What several clusters have shown adds up, and the worst of them decides.
func TestUpgradeAdds(t *testing.T) {
	all := UpgradeResult{Outcome: Passed, DigestsEqual: true, ControlLed: map[string]int{}}
	for _, r := range []UpgradeResult{
		{Outcome: Passed, Requests: 10, Orders: 1, DigestsEqual: true, ControlLed: map[string]int{"current": 1}, Slowest: 2},
		{Outcome: Failed, Reason: "lost", Requests: 10, Orders: 1, AcknowledgedLost: 2, DigestsEqual: false, Slowest: 1},
		{Outcome: Invalid, Reason: "idle", Requests: 10, Orders: 1, DigestsEqual: true, ControlLed: map[string]int{"current": 2}},
	} {
		all.add(&r)
	}
	if all.Outcome != Failed || all.Reason != "lost" || all.Requests != 30 || all.Orders != 3 || all.AcknowledgedLost != 2 ||
		all.DigestsEqual || all.ControlLed["current"] != 3 || all.Slowest != 2 {
		t.Errorf("%+v", all)
	}
}

// What members leave on their disks tells what was set aside, and in which format the files
// of their databases are.
func TestFolders(t *testing.T) {
	dir := t.TempDir()
	for _, path := range []string{
		"m1/raft/db/marker.format-version.000011.024", "m1/store/db/marker.format-version.000012.025",
		"m2/store/db/marker.manifest.000001.MANIFEST-000099", "m2/store.damaged-1/STORE", "m2/raft.damaged-2/RAFTLOG",
	} {
		path = filepath.Join(dir, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	m1, m2 := filepath.Join(dir, "m1"), filepath.Join(dir, "m2")
	if n := newestFormat([]string{m1, m2}); n != 25 {
		t.Errorf("the newest format is %d", n)
	}
	if n := newestFormat([]string{m2}); n != 0 {
		t.Errorf("the format of nothing is %d", n)
	}
	if a, b := aside([]string{m1, m2}), aside([]string{m1}); a != 2 || b != 0 {
		t.Errorf("%d and %d folders are set aside", a, b)
	}
}

// A client that gives up before its patience is at an end wanted no more.
func TestBriefClients(t *testing.T) {
	for wants, want := range map[time.Duration]bool{time.Second: true, patience / 2: true, patience: false} {
		ctx, cancel := context.WithTimeout(t.Context(), wants)
		got := brief(ctx)
		cancel()
		if got != want {
			t.Errorf("%s: %v", wants, got)
		}
	}
	if brief(t.Context()) {
		t.Error("who has all the time is taken for a brief client")
	}
}
