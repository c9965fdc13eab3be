package provision

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// Offsets of a member's ports from its port base.
const (
	respPort = iota
	httpPort
	peerPort
	gossipPort
)

const (
	// memberAbsence is how long a member may be unready before a worker takes its place.
	memberAbsence = 15 * time.Second
	// memberInterval is the time between two checks of the cluster, each of which asks every member.
	memberInterval = 5 * time.Second
)

// memberSet is the members that a provisioner runs. A member exists as long as its data directory
// does, whether or not its process is running.
type memberSet struct {
	slots   []*memberSlot // by number
	backoff autoscale.Backoff
	scaler  autoscale.MemberScaler
	checked time.Time
	leaving string // the member that was told to leave, whose exit is no failure
}

// memberSlot is a member's number, from 1. It gives the member's name, directory and ports.
type memberSlot struct {
	number    int
	lastReady time.Time // or when the slot was added
}

func (m *memberSlot) name() string { return "m" + strconv.Itoa(m.number) }

func (s *memberSet) slot(name string) *memberSlot {
	if i := slices.IndexFunc(s.slots, func(m *memberSlot) bool { return m.name() == name }); i >= 0 {
		return s.slots[i]
	}
	return nil
}

// add adds a slot with the lowest free number.
func (s *memberSet) add(now time.Time) *memberSlot {
	i := 0
	for i < len(s.slots) && s.slots[i].number == i+1 {
		i++
	}
	s.slots = slices.Insert(s.slots, i, &memberSlot{i + 1, now})
	return s.slots[i]
}

func (p *provisioner) managesMembers() bool { return p.file.Members.Max > 0 }

func (p *provisioner) dataDir(name string) string {
	if filepath.IsAbs(p.file.Local.Dir) {
		return filepath.Join(p.file.Local.Dir, name)
	}
	return filepath.Join(p.base, p.file.Local.Dir, name)
}

func (p *provisioner) port(m *memberSlot, offset int) int {
	return p.file.Local.PortBase + (m.number-1)*autoscale.PortStep + offset
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func (p *provisioner) memberAddrs(offset int) (addrs []string) {
	for _, m := range p.members.slots {
		addrs = append(addrs, loopback(p.port(m, offset)))
	}
	return addrs
}

// prepareMembers finds the members of earlier runs, and checks that the others' ports are free.
// Otherwise the provisioner could connect to an unrelated grid that listens there.
func (p *provisioner) prepareMembers(ctx context.Context) error {
	now := time.Now()
	for number := 1; number <= autoscale.MaxMembers; number++ {
		m := &memberSlot{number, now}
		if _, err := os.Stat(p.dataDir(m.name())); err == nil || p.find(m.name()) != nil {
			p.members.slots = append(p.members.slots, m)
		} else {
			p.saved.Joined = slices.DeleteFunc(p.saved.Joined, func(n int) bool { return n == number })
		}
	}
	for len(p.members.slots) < p.file.Members.Min {
		p.members.add(now)
	}
	for _, m := range p.members.slots {
		for offset := 0; offset <= gossipPort && p.find(m.name()) == nil; offset++ {
			l, err := new(net.ListenConfig).Listen(ctx, "tcp", loopback(p.port(m, offset)))
			if err != nil {
				return fmt.Errorf("member %s cannot have its ports: %w; stop what listens there, or set members.port_base in %s", m.name(), err, p.config.Path)
			}
			l.Close()
		}
		p.introduce(m)
	}
	p.prepareSecurity()
	return p.dir.save(p.saved)
}

func (p *provisioner) introduce(m *memberSlot) {
	app := ""
	if p.file.Local.App != 0 {
		app = "  app http://" + loopback(p.file.Local.App+m.number-1)
	}
	p.sayf("member %s%s  console http://%s  redis %s  --addr %s  data %s",
		m.name(), app, loopback(p.port(m, httpPort)), loopback(p.port(m, respPort)), loopback(p.port(m, peerPort)), p.dataDir(m.name()))
}

// restartMembers starts the members that are not running. Its error is that of failed.
func (p *provisioner) restartMembers(ctx context.Context, now time.Time) error {
	allReady := true
	for _, m := range p.members.slots {
		x := p.find(m.name())
		if x != nil && x.State == autoscale.Ready {
			m.lastReady = now
			continue
		}
		// A member that was told to leave restarts only if the next check still finds it in the cluster.
		mayHaveLeft := m.name() == p.members.leaving && now.Sub(p.members.checked) < 2*memberInterval
		if allReady = false; x != nil || mayHaveLeft || !p.members.backoff.Allows(now) {
			continue
		}
		args := []string{
			"--name", m.name(), "--dir", p.dataDir(m.name()), "--port-base", strconv.Itoa(p.port(m, 0)),
			"--expect", strconv.Itoa(len(p.members.slots)),
		}
		own := loopback(p.port(m, gossipPort))
		if others := slices.DeleteFunc(p.memberAddrs(gossipPort), func(addr string) bool { return addr == own }); len(others) > 0 {
			args = append(args, "--join", strings.Join(others, ","))
		}
		if p.file.Local.App != 0 {
			args = append(args, "--app", loopback(p.file.Local.App+m.number-1))
		}
		joinArgs, env, mayStart := p.admission(ctx, m)
		if !mayStart {
			continue
		}
		info := autoscale.Process{Name: m.name(), Member: true, Version: p.goal().MemberVersion}
		if err := p.start(info, slices.Concat(args, joinArgs, p.memberArgs()), env, now); err != nil {
			return err
		}
	}
	p.members.backoff.Observe(allReady, now)
	return nil
}

// memberHealth is what the members say of themselves.
type memberHealth struct {
	// unhealthy says why a member does not serve all its raft groups, so that none may restart. Units do not count.
	unhealthy string
	deploying []string // the members that have not deployed the unit yet
}

// checkMembers asks every member of the grid, but only while an update needs to know. It also notes what its own
// members' deployments are doing, since the list of instances does not have them yet.
func (p *provisioner) checkMembers(ctx context.Context) (h memberHealth) {
	outdated := func(x *process) bool { return x.Member && !x.Runs(p.goal().MemberVersion) }
	if u := p.status.Update; p.rollout == nil && u.Waits == "" && u.State != autoscale.UpdateIncomplete && !slices.ContainsFunc(p.processes, outdated) {
		return h
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	for _, m := range p.grid.Members() {
		var sample struct {
			Ready     bool                   `json:"ready"`
			Deploying bool                   `json:"deploying"`
			Stopping  bool                   `json:"stopping"`
			Unready   []overview.UnreadyUnit `json:"unready"`
		}
		name, problem := string(m.ID), ""
		switch b, err := p.grid.Inspect(ctx, m.ID, "sample"); {
		case err != nil || json.Unmarshal(b, &sample) != nil:
			problem = name + " does not answer"
		case sample.Stopping:
			problem = name + " is stopping"
		case !sample.Ready && !sample.Deploying:
			problem = name + " has not caught up, or knows no leader"
		}
		if p.managesMembers() {
			h.unhealthy = cmp.Or(h.unhealthy, problem)
		}
		for _, u := range sample.Unready {
			if !u.Deploying || u.Unit != p.file.Unit {
				continue
			}
			h.deploying = append(h.deploying, name)
			if x := p.find(name); x != nil && x.State == autoscale.Starting {
				x.Why = u.Why
			}
		}
	}
	return h
}

// scaleMembers adds a member, or tells one to leave, if the load calls for it and the cluster is settled.
func (p *provisioner) scaleMembers(ctx context.Context, now time.Time) {
	set := &p.members
	if !p.managesMembers() || now.Sub(set.checked) < memberInterval {
		return
	}
	set.checked = now
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	cluster, err := manage.Status(ctx, p.grid)
	if p.warn("check the members", err); err != nil {
		return
	}
	settled := p.syncMembers(cluster, now) && cluster.Settled && len(p.signal.Missing) == 0 && p.rollout == nil

	d := p.declaration
	d.Members = cmp.Or(d.Members, p.file.Members)
	load := p.signal.Members
	load.Count = len(cluster.Members)
	var decision *autoscale.Decision
	switch set.scaler, decision = autoscale.DecideMembers(d, set.scaler, &load, settled, now); {
	case decision == nil:
	case decision.To > decision.From:
		p.record(*decision)
		p.introduce(set.add(now))
	case len(set.slots) > 1:
		last := set.slots[len(set.slots)-1].name()
		err := manage.Member(ctx, p.grid, manage.Leave, last, false)
		if p.warn("make a member leave", err); err == nil {
			p.record(*decision)
			set.leaving = last
		}
	}
}

// syncMembers compares the slots with the cluster, and reports whether all are active in it. A
// member that has been removed loses its slot. Its directory is renamed, never deleted.
func (p *provisioner) syncMembers(cluster *scale.Status, now time.Time) (allActive bool) {
	joined := slices.Clone(p.saved.Joined)
	allActive, p.members.leaving = true, ""
	p.members.slots = slices.DeleteFunc(p.members.slots, func(m *memberSlot) bool {
		i := slices.IndexFunc(cluster.Members, func(c scale.Member) bool { return c.Name == m.name() })
		allActive = allActive && i >= 0 && cluster.Members[i].State == scale.Active
		running, known := p.find(m.name()) != nil, slices.Contains(joined, m.number)
		switch {
		case i >= 0 && !known:
			joined = append(joined, m.number)
		case running && (i < 0 && known || i >= 0 && cluster.Members[i].State == scale.Leaving):
			p.members.leaving = m.name()
		case i < 0 && known:
			aside := p.dataDir(m.name()) + ".left-" + now.UTC().Format("20060102-150405")
			err := os.Rename(p.dataDir(m.name()), aside)
			if p.warn("rename the directory of a member that has left", err); err == nil {
				p.sayf("member %s has left; its old directory %s can be deleted", m.name(), aside)
				joined = slices.DeleteFunc(joined, func(n int) bool { return n == m.number })
			}
			return err == nil
		}
		return false
	})
	if !slices.Equal(joined, p.saved.Joined) {
		p.saved.Joined = joined
		p.warn("save the state", p.dir.save(p.saved))
	}
	return allActive
}
