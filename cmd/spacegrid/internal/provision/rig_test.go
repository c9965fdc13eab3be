//go:build proof

package provision_test

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/sys/process"
	"github.com/spacegrid/spacegrid/processingunit"
)

// patience bounds every wait. The tests wait on conditions, so only a failure takes this long.
const patience = 3 * time.Minute

var (
	long         = flag.Bool("provision.long", false, "also run the tests that take a minute")
	commandLimit = flag.Duration("provision.limit", 2*patience, "how long one command may take")
	bin          string // the directory with the program app
	work         = processingunit.Service[int64, string]{Unit: "app", Name: "work"}
)

func TestMain(m *testing.M) {
	os.Exit(binarytest.Share(func() int { return runWithApp(m) }))
}

func runWithApp(m *testing.M) int {
	flag.Set("test.parallel", "4") // the tests mostly wait
	bin, _ = os.MkdirTemp("", "provision-")
	defer os.RemoveAll(bin)
	if out, err := exec.Command("go", "build", "-o", bin, "./testdata/app").CombinedOutput(); err != nil {
		panic(fmt.Sprintf("%v: %s", err, out))
	}
	return m.Run()
}

// rig is a directory with the file of the unit "app", used through the command line.
type rig struct {
	*testing.T
	dir      string
	portBase int
	members  string   // the file's line about members
	env      []string // further variables for commands
}

// Rigs take consecutive blocks of ports, since a block that is free now may be one that a parallel test is about to
// use. The first block is random, so that two test processes rarely meet.
var (
	firstPortBlock = rand.N(200)
	portBlocksUsed atomic.Int32
)

func newRig(t *testing.T, members int) *rig {
	t.Parallel()
	r := &rig{T: t, dir: t.TempDir()}
	for busy := true; busy; {
		r.portBase, busy = 12000+40*((firstPortBlock+int(portBlocksUsed.Add(1)))%200), false
		for port := range 40 {
			if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", r.portBase+port)); err != nil {
				busy = true
			} else {
				l.Close()
			}
		}
	}
	r.members = fmt.Sprintf("members: {min: %d, port_base: %d, args: [--groups, 1, --partitions, 4, --durability, memory]}\n", members, r.portBase)
	t.Cleanup(func() {
		if left := r.pids(); len(left) > 0 {
			t.Errorf("orphans: %v", left)
			for _, pid := range left {
				syscall.Kill(pid, syscall.SIGKILL)
			}
		}
	})
	return r
}

func (r *rig) needLong() {
	if !*long {
		r.Skip("make provisioner runs it")
	}
}

func (r *rig) must(err error) {
	r.Helper()
	labtest.Must(r, err)
}

// declare writes the file, with arguments for the program and further keys.
func (r *rig) declare(args, keys string) {
	r.must(os.WriteFile(filepath.Join(r.dir, "app.yaml"), fmt.Appendf(nil, "unit: app\nrun: [%s/app, %s]\n%s\n%s", bin, args, keys, r.members), 0o600))
}

// pids asks the operating system for the processes that run a copy of the program in this directory.
func (r *rig) pids() (pids []int) {
	out, _ := exec.Command(programtest.Find(r, "ps"), "-eww", "-o", "pid=,args=").Output()
	for line := range strings.Lines(string(out)) {
		var pid int
		var program string
		if fmt.Sscan(line, &pid, &program); strings.HasPrefix(program, r.dir+"/") {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids
}

func (r *rig) addr() string { return fmt.Sprint("127.0.0.1:", r.portBase+2) }

func (r *rig) command(line string) *exec.Cmd {
	c := exec.Command(binarytest.Path(r), strings.Fields(line)...)
	c.Dir, c.Env = r.dir, append(os.Environ(), "SPACEGRID_ADDR="+r.addr())
	c.Env = append(c.Env, r.env...)
	return c
}

// expect runs a command line, and checks its exit status and that its output has a text.
func (r *rig) expect(line string, status int, text string) {
	r.Helper()
	var out bytes.Buffer
	c := r.command(line)
	c.Stdout, c.Stderr = &out, &out
	r.must(c.Start())
	defer time.AfterFunc(*commandLimit, func() { c.Process.Kill() }).Stop()
	if c.Wait(); c.ProcessState.ExitCode() != status || !strings.Contains(out.String(), text) {
		r.Fatalf("%s: %v, want status %d and %q:\n%s", line, c.ProcessState, status, text, &out)
	}
}

// provisioner is a running "unit run".
type provisioner struct {
	*process.Process
	r     *rig
	ended bool // end was called
}

func (r *rig) run(flags string) *provisioner {
	started, err := process.StartCommand("unit run", filepath.Join(r.TempDir(), "log"), r.command("unit run app.yaml "+flags))
	r.must(err)
	p := &provisioner{Process: started, r: r}
	r.Cleanup(func() {
		if !p.ended {
			p.Signal(syscall.SIGCONT)
			p.end(syscall.SIGINT)
		}
		r.Log(p.Logged())
	})
	return p
}

func (p *provisioner) awaitLine(text string) {
	p.r.Helper()
	p.r.await(text, func() bool { return strings.Contains(p.Logged(), text) })
}

func (p *provisioner) end(signal syscall.Signal) {
	p.ended = true
	if err := p.End(signal, patience); err != nil {
		p.r.Error(err)
	}
}

func (r *rig) await(what string, holds func() bool) {
	r.Helper()
	for began := time.Now(); !holds(); time.Sleep(200 * time.Millisecond) {
		if time.Since(began) > patience {
			out, _ := r.command("unit status app").CombinedOutput()
			r.Fatalf("waited in vain for: %s\n%s", what, out)
		}
	}
}

type report struct {
	Instances   []dispatch.Instance `json:"instances"`
	Provisioner autoscale.Status    `json:"provisioner"`
}

func (r *rig) status() (s report) {
	out, _ := r.command("unit status app -o json --timeout 3s").Output()
	json.Unmarshal(out, &s)
	return s
}

// awaitCount waits until the grid, the provisioner and the operating system all count n instances of one version.
func (r *rig) awaitCount(n int) (s report) {
	r.Helper()
	r.await(fmt.Sprint(n, " instances"), func() bool {
		s = r.status()
		return len(s.Instances) == n && len(s.Provisioner.Processes) == n && len(r.pids()) == n &&
			!slices.ContainsFunc(s.Provisioner.Processes, func(p autoscale.Process) bool { return p.State != autoscale.Ready }) &&
			!slices.ContainsFunc(s.Instances, func(in dispatch.Instance) bool { return in.Revision != s.Provisioner.Version })
	})
	return s
}

func (r *rig) awaitAlarm(name string, raised bool) {
	r.Helper()
	r.await(fmt.Sprint("alarm ", name, " ", raised), func() bool {
		out, _ := r.command("doctor").Output()
		return len(out) > 0 && strings.Contains(string(out), name+", unit app") == raised
	})
}

// load calls the service from several callers until stop is called, which returns the errors.
// With perSecond above 0, the calls share a dependency that serves no more than that.
func (r *rig) load(callers, perSecond int) (stop func() []error) {
	g, err := grid.Dial(r.Context(), r.addr())
	r.must(err)
	var mu sync.Mutex
	var errs []error
	var next time.Time
	load := labtest.NewLoad(r)
	for range callers {
		load.Repeat(0, func(int) error {
			mu.Lock()
			if perSecond > 0 {
				next = time.Now().Add(max(time.Until(next), 0) + time.Second/time.Duration(perSecond))
			}
			notBefore := max(next.UnixMilli(), 0)
			mu.Unlock()
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			_, err := work.Call(ctx, g, notBefore)
			if cancel(); err != nil {
				mu.Lock()
				errs = append(errs, err)
				mu.Unlock()
			}
			return nil
		})
	}
	stop = sync.OnceValue(func() []error {
		load.Stop()
		g.Close()
		return errs
	})
	r.Cleanup(func() { stop() })
	return stop
}
