package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

const (
	// membersMax bounds a cluster to what one machine can tell something about.
	membersMax = 7
	// formTimeout bounds how long members may take until they serve.
	formTimeout = 30 * time.Second
	// attemptTimeout bounds one attempt to reach them.
	attemptTimeout = 2 * time.Second
)

// Member is what a member of a cluster to be measured is told. All addresses are on
// loopback.
type Member struct {
	Name string
	// Dir is its data directory; without one it keeps everything in memory.
	Dir string
	// Listen is for other members and remote clients, Gossip for membership,
	// RESP and HTTP for the doors.
	Listen, Gossip, RESP, HTTP string
	// Seeds are the gossip addresses of the other members, and Expect how many
	// members form the cluster. A member alone has no seeds.
	Seeds  []string
	Expect int
	// Groups is how many agree on the writes of a new cluster; 0: see grid.Config.
	Groups int
}

// ServeArgs are the arguments that make the spacegrid binary such a member.
func ServeArgs(m Member) []string {
	args := []string{
		"serve", "--name", m.Name, "--expect", strconv.Itoa(m.Expect), "--log-level", "warn",
		"--listen", m.Listen, "--gossip", m.Gossip, "--resp", m.RESP, "--http", m.HTTP,
	}
	if m.Dir == "" {
		args = append(args, "--durability", "memory")
	} else {
		args = append(args, "--durability", "disk", "--dir", m.Dir)
	}
	if m.Groups > 0 {
		args = append(args, "--groups", strconv.Itoa(m.Groups))
	}
	if len(m.Seeds) > 0 {
		args = append(args, "--join", strings.Join(m.Seeds, ","))
	}
	return args
}

// Start says how members come to be. The zero value runs them in this process.
type Start struct {
	// Program is a binary that serves as a member when it is started with the
	// arguments that Args makes. Empty: members run in this process, which
	// spares them a part of what processes cost; the report says so.
	Program string
	// Args makes the arguments. Default ServeArgs.
	Args func(Member) []string
	// Groups is that of every Member.
	Groups int

	// delay is a round trip that is added between members in this process.
	delay time.Duration
}

// members are those that were started for a run.
type members struct {
	plans     []Member
	processes []*process
	grids     []*grid.Grid   // of the members in this process
	inside    []func() error // closes those, the doors first
}

// startMembers starts n members and returns when they serve. Close them after
// use.
func startMembers(ctx context.Context, s Start, n int) (*members, error) {
	if n < 1 || n > membersMax {
		return nil, fmt.Errorf("bench: %d members (give 1 to %d)", n, membersMax)
	}
	plans, err := planMembers(ctx, n)
	if err != nil {
		return nil, err
	}
	for i := range plans {
		plans[i].Groups = s.Groups
	}
	return startPlanned(ctx, s, plans, formTimeout)
}

// startPlanned starts members and returns when they serve, within a time.
func startPlanned(ctx context.Context, s Start, plans []Member, within time.Duration) (*members, error) {
	m := &members{plans: plans}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var err error
	if s.Program == "" {
		err = m.startInside(ctx, s.delay)
	} else {
		err = m.startProcesses(ctx, s)
	}
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	return m, nil
}

// planMembers gives n members their names and addresses.
func planMembers(ctx context.Context, n int) ([]Member, error) {
	const each = 4 // ports of one member
	addrs, err := ports.Free(ctx, each*n)
	if err != nil {
		return nil, err
	}
	plans := make([]Member, n)
	for i := range plans {
		a := addrs[each*i:]
		plans[i] = Member{
			Name: fmt.Sprintf("member-%d", i+1), Listen: a[0], Gossip: a[1], RESP: a[2], HTTP: a[3], Expect: n,
		}
	}
	for i := range plans {
		for j := range plans {
			if j != i {
				plans[i].Seeds = append(plans[i].Seeds, plans[j].Gossip)
			}
		}
	}
	return plans, nil
}

// launchProcesses starts the members and does not wait for them.
func (m *members) launchProcesses(s Start) error {
	if s.Args == nil {
		s.Args = ServeArgs
	}
	for _, plan := range m.plans {
		p, err := startProcess(plan.Name, s.Program, func(string) []string { return s.Args(plan) })
		if err != nil {
			return err
		}
		m.processes = append(m.processes, p)
	}
	return nil
}

func (m *members) startProcesses(ctx context.Context, s Start) error {
	if err := m.launchProcesses(s); err != nil {
		return err
	}
	for i, p := range m.processes {
		if err := p.await(ctx, func(ctx context.Context) error { return answers(ctx, m.plans[i].RESP) }); err != nil {
			return err
		}
	}
	return nil
}

// answers reports whether a member's door for Redis clients serves.
func answers(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	c, err := dialRESP(ctx, addr)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // it was only asked
	_, err = c.call(ctx, "GET", "k")
	return err
}

// dial returns a handle from outside on the members. The caller closes it.
func (m *members) dial(ctx context.Context) (*grid.Grid, error) {
	ctx, cancel := context.WithTimeout(ctx, formTimeout)
	defer cancel()
	addrs := make([]string, len(m.plans))
	for i := range m.plans {
		addrs[i] = m.plans[i].Listen
	}
	return grid.Dial(ctx, addrs...)
}

// target returns the members as what some clients call.
func (m *members) target(dial Dial) target {
	return target{name: "spacegrid", dial: dial, server: m.pids()}
}

// pids returns the ids of the members' processes.
func (m *members) pids() []int {
	var pids []int
	for _, p := range m.processes {
		pids = append(pids, p.pid())
	}
	return pids
}

// where says how many members run, and how.
func (m *members) where() string {
	where := "in the measuring process"
	if len(m.processes) > 0 {
		where = "in a process of its own"
		if len(m.plans) > 1 {
			where = "in processes of their own"
		}
	}
	if len(m.plans) == 1 {
		return "one member, " + where
	}
	return fmt.Sprintf("%d members, %s", len(m.plans), where)
}

// close ends all members. It is safe to call twice.
func (m *members) close() error {
	var err error
	for _, p := range m.processes {
		err = errors.Join(err, p.stop())
	}
	for _, closeMember := range m.inside {
		err = errors.Join(err, closeMember())
	}
	return err
}

// durable are members that keep everything in a folder, which goes with them.
type durable struct {
	*members
	dir string
}

func startDurable(ctx context.Context, s Start, n int) (*durable, error) {
	plans, err := planMembers(ctx, n)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "spacegrid-bench-durable-")
	if err != nil {
		return nil, fmt.Errorf("bench: a folder for the members: %w", err)
	}
	for i := range plans {
		plans[i].Dir, plans[i].Groups = filepath.Join(dir, plans[i].Name), s.Groups
	}
	m, err := startPlanned(ctx, s, plans, formTimeout)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return &durable{members: m, dir: dir}, nil
}

func (d *durable) close() error { return errors.Join(d.members.close(), os.RemoveAll(d.dir)) }
