package shop

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/examples/shop/webshop"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	launcher "github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	unitName = "shop"
	members  = 3
	// patience bounds every wait for something that has to happen.
	patience = 90 * time.Second
	// The provisioner gives each member ten ports. The members' --app ports follow those that they use.
	portStride, peerOffset, appOffset = 10, 2, 25
	// fillBatch is the number of items that are written at once.
	fillBatch = 2000
)

// setup is what differs between runs.
type setup struct {
	program    string // the spacegrid binary
	sale       bool   // the instances run saleCommand, and not the example shop
	items      int
	most       int // instances
	downAfter  time.Duration
	groups     int      // of raft; default 1, which takes the least processor time
	args       []string // of every instance
	memberArgs []string
	env        []string
}

// rig is a shop that runs in a temporary directory, on loopback.
type rig struct {
	setup
	// The visitors have their own handle, so that their backlog does not delay what observes it.
	grid, visitors *grid.Grid

	dir          string
	portBase     int
	releasePorts func()
	provisioner  *launcher.Process // nil if none runs
}

// openRig starts the provisioner, waits for its members and fills the catalogue. Close the rig even after an
// error.
func openRig(ctx context.Context, s setup) (r *rig, err error) {
	r = &rig{setup: s, releasePorts: func() {}}
	if r.dir, err = os.MkdirTemp("", "spacegrid-shop-"); err != nil {
		return r, err
	}
	base, release, err := ports.Span(ctx)
	if err != nil {
		return r, err
	}
	r.portBase, r.releasePorts = base, release
	if err := errors.Join(r.declare(), r.startProvisioner()); err != nil {
		return r, err
	}
	err = lab.Poll(ctx, patience, "the members start", func(ctx context.Context) error {
		if r.grid == nil {
			if r.grid, err = grid.Dial(ctx, r.peers()...); err != nil {
				return err
			}
		}
		if n, err := r.instances(ctx); n < members {
			return errors.Join(fmt.Errorf("%d are ready", n), err)
		}
		return nil
	})
	if err != nil {
		return r, fmt.Errorf("%w\n%s", err, r.provisionerLog())
	}
	if r.visitors, err = grid.Dial(ctx, r.peers()...); err != nil {
		return r, err
	}
	err = r.fill(ctx)
	return r, err
}

func (r *rig) file() string { return filepath.Join(r.dir, "shop.yaml") }

func (r *rig) peers() (addrs []string) {
	for i := range members {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", r.portBase+portStride*i+peerOffset))
	}
	return addrs
}

// child returns the arguments of a process that ends with this one.
func child(args ...string) []string {
	return append([]string{"demo", "elastic", childWord, strconv.Itoa(os.Getpid())}, args...)
}

// declare writes the declaration of the unit. JSON is a form of YAML.
func (r *rig) declare() error {
	type object = map[string]any
	instance := child(instanceWord)
	if r.sale {
		instance = child(instanceWord, saleWord)
	}
	b, err := json.Marshal(object{
		"unit":       unitName,
		"run":        slices.Concat([]string{r.program}, instance, r.args),
		"instances":  object{"min": members, "max": r.most},
		"target":     object{"concurrency": 3, "cpu": 0.7},
		"down_after": r.downAfter.String(),
		"members": object{
			"min": members, "max": members, "dir": "data", "port_base": r.portBase, "app": r.portBase + appOffset,
			"args": append([]string{"--groups", strconv.Itoa(max(r.groups, 1))}, r.memberArgs...),
		},
	})
	if err != nil {
		return err
	}
	return os.WriteFile(r.file(), b, 0o600)
}

// command returns a subcommand of spacegrid that is addressed to the rig's grid.
func (r *rig) command(ctx context.Context, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, r.program, append(args, "--addr", strings.Join(r.peers(), ","))...) //nolint:gosec // this program
	// The user's settings are for another grid.
	c.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SPACEGRID_") }), r.env...)
	// Twenty processes share the machine, so each gets one processor, as in a small container.
	c.Env = append(c.Env, "GOMAXPROCS=1")
	return c
}

func (r *rig) startProvisioner() (err error) {
	c := r.command(context.Background(), child("unit", "run", r.file())...)
	r.provisioner, err = launcher.StartCommand("the provisioner", filepath.Join(r.dir, "provisioner.log"), c)
	return err
}

func (r *rig) provisionerLog() string {
	log, _ := os.ReadFile(filepath.Join(r.dir, "provisioner.log")) // it only adds to an error
	return string(log)
}

// stopProvisioner signals the provisioner and waits for it. On SIGTERM it stops all instances first.
func (r *rig) stopProvisioner(signal syscall.Signal) error {
	c := r.provisioner
	if c == nil {
		return nil
	}
	r.provisioner = nil
	return c.End(signal, patience)
}

// instances returns the number of instances that the grid knows.
func (r *rig) instances(ctx context.Context) (int, error) {
	signal, err := unitload.Read(ctx, r.grid, unitName)
	return signal.Load.Instances, err
}

func itemOf(id int) webshop.Item {
	return webshop.Item{ID: id, Name: fmt.Sprint("item ", id), Price: decimal.New(int64(100+id%900), -2)}
}

// fill writes the catalogue.
func (r *rig) fill(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	def, err := r.grid.Describe(ctx, "catalogue")
	for first := 0; first < r.items && err == nil; first += fillBatch {
		b, n := r.grid.NewBatch(), min(fillBatch, r.items-first)
		for id := first; id < first+n; id++ {
			value, err := grid.Marshal(itemOf(id))
			if err != nil {
				return err
			}
			b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Kind: grid.Fields, Key: []byte(strconv.Itoa(id)), Value: value})
		}
		err = r.grid.Run(ctx, b)
		for i := 0; i < n && err == nil; i++ {
			_, err = b.Result(i)
		}
	}
	if err != nil {
		return fmt.Errorf("fill the catalogue: %w", err)
	}
	// The members' views may lag behind the last batch.
	return lab.Poll(ctx, patience, "the catalogue reaches the views", func(ctx context.Context) error {
		since := time.Now()
		time.Sleep(time.Second)
		signal, err := unitload.Read(ctx, r.grid, unitName)
		for _, in := range signal.Instances {
			if in.ViewAge > time.Since(since).Seconds() {
				return fmt.Errorf("the view of %s is %.1f s old", in.Name, in.ViewAge)
			}
		}
		return err
	})
}

// close stops all processes, and removes the directory unless keep is set.
func (r *rig) close(keep bool) error {
	for _, g := range []*grid.Grid{r.grid, r.visitors} {
		if g != nil {
			_ = g.Close() // a remote handle without views loses nothing
		}
	}
	err := r.stopProvisioner(syscall.SIGTERM)
	r.releasePorts()
	if !keep {
		err = errors.Join(err, os.RemoveAll(r.dir))
	}
	return err
}
