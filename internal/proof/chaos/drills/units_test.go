//go:build proof

package drills

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/processingunit"
)

// provision runs a provisioner for the unit "app", with further keys in its file, until it has settled.
func (s *stage) provision(name, keys string) *lab.Process {
	file := filepath.Join(s.Folder(), "app.yaml")
	s.must(os.WriteFile(file, []byte("unit: app\n"+keys), 0o600))
	p := s.beside(name, "spacegrid", "unit", "run", file, "--addr", s.Member(0).Addr())
	s.t.Cleanup(func() { p.Stop() }) // a kill would leave its workers running
	s.await(goneWithin, func() error { return errorOf(s.shell("grep -E '(is|are) ready' " + p.Log())) })
	return p
}

// idleUnit needs no instance, and its program ends at once.
const idleUnit = "run: [false]\ninstances: {min: 0, max: 2}\ndown_after: 1s"

func unitFailing(t *testing.T) trouble {
	s := start(t, 1)
	s.provision("provisioner", idleUnit)
	s.run("spacegrid unit scale app --min 1")
	return trouble{s, "unit app", func() { s.run("spacegrid unit scale app --min 0") }}
}

func (s *stage) buildApp() {
	s.must(exec.Command("go", "build", "-o", s.Folder(), "../../../../cmd/spacegrid/internal/provision/testdata/app").Run())
}

func unitUnready(t *testing.T) trouble {
	s := start(t, 1)
	s.buildApp()
	s.provision("provisioner", "run: [./app, --fault, stuck]\ninstances: {min: 1}")
	stuck := filepath.Join(s.Folder(), "stuck")
	s.must(os.WriteFile(stuck, nil, 0o600))
	time.Sleep(10 * time.Second) // as long as an instance may be unready
	return trouble{s, "unit app", func() {
		s.must(os.Remove(stuck))
		s.run("spacegrid unit restart app")
	}}
}

// unitOutdated has a worker of another program, which the provisioner has not started.
func unitOutdated(t *testing.T) trouble {
	s := start(t, 1)
	s.buildApp()
	other := filepath.Join(s.Folder(), "other")
	s.run("cp " + filepath.Join(s.Folder(), "app") + " " + other + " && echo >> " + other)
	worker := s.beside("worker", other, "--worker", "--addr", s.Member(0).Addr())
	s.provision("provisioner", "run: [./app]\ninstances: {min: 2}")
	s.await(goneWithin, func() error {
		return errorOf(s.shell("spacegrid unit update app --addr " + s.Member(0).Addr() + " 2>&1 | grep incomplete"))
	})
	return trouble{s, "unit app", func() { worker.Stop() }}
}

func provisionerAway(t *testing.T) trouble {
	s := start(t, 1)
	s.provision("first", idleUnit).Kill()
	return trouble{s, "unit app", func() { s.provision("second", idleUnit) }}
}

// unitNoSignal stops half of the members, but none that the quorums need.
func unitNoSignal(t *testing.T) trouble {
	s := plan(t, 2, "--groups", "1", "--copies", "1")
	s.must(s.StartAll())
	s.must(s.AwaitReady(t.Context()))
	s.run("spacegrid member drain m2 --wait 1m")
	s.provision("provisioner", idleUnit)
	s.Kill(s.Member(1))
	time.Sleep(5 * time.Second)
	return trouble{s, "unit app", func() { s.must(s.Member(1).Start()) }}
}

// scalingIneffective has all calls share a dependency that serves 40 a second.
func scalingIneffective(t *testing.T) trouble {
	s := start(t, 1)
	s.buildApp()
	s.provision("provisioner", "run: [./app]\ninstances: {min: 1, max: 20}\ntarget: {concurrency: 3}")
	g, err := grid.Dial(t.Context(), s.Member(0).Addr())
	s.must(err)
	ctx, stop := context.WithCancel(t.Context())
	var calls sync.WaitGroup
	var due atomic.Int64
	due.Store(time.Now().UnixMilli())
	for range 60 {
		calls.Go(func() {
			for ctx.Err() == nil {
				processingunit.Service[int64, string]{Unit: "app", Name: "work"}.Call(ctx, g, due.Add(25))
			}
		})
	}
	t.Cleanup(func() {
		stop()
		calls.Wait()
		g.Close()
	})
	time.Sleep(10 * time.Second) // the first step up may still help
	return trouble{s, "unit app", stop}
}
