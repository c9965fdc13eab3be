package control

import (
	"errors"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	kindClaimHost   commandKind = 90
	kindReleaseHost commandKind = 91
	fieldHosts      uint64      = 40
)

const (
	// MaxHosts limits the connectors that have a host at the same time.
	MaxHosts = 1024
	// MaxConnectorBytes limits a connector's name: that of a sink or reader, with a prefix.
	MaxConnectorBytes = space.MaxNameBytes + 32
	// maxTerm keeps terms exact as JSON numbers.
	maxTerm = 1<<53 - 1
)

// Host assigns a connector to one run of a member. It is void once that member restarts.
type Host struct {
	Connector         string
	Member            MemberID
	Incarnation, Boot uint64
	Term              uint64
}

// hostTable holds the assignments, sorted by connector, and the highest term given to any of them.
type hostTable struct {
	hosts    []Host
	lastTerm uint64
}

// ClaimHost assigns a connector if its current term is Before, or if it has no host and Before is 0.
// The new term is above all earlier ones, and at least Host.Term. From space.LevelOrigins on.
type ClaimHost struct {
	Host   Host
	Before uint64
}

// ReleaseHost removes a connector's assignment if it has that term. From space.LevelOrigins on.
type ReleaseHost struct {
	Connector string
	Term      uint64
}

// Hosts returns the assignments that are in force, sorted by connector. The caller owns the result.
func Hosts(s *State) []Host {
	return slices.DeleteFunc(slices.Clone(s.hosting.hosts), func(h Host) bool { return !h.current(s) })
}

func (h *Host) current(s *State) bool {
	m, ok := s.Member(h.Member)
	return ok && m.State != Lost && m.Incarnation == h.Incarnation && m.Boot == h.Boot
}

func findHost(hosts []Host, connector string) (int, bool) {
	return slices.BinarySearchFunc(hosts, connector, func(h Host, name string) int { return strings.Compare(h.Connector, name) })
}

func (*ClaimHost) kind() commandKind   { return kindClaimHost }
func (*ReleaseHost) kind() commandKind { return kindReleaseHost }

func (c *ClaimHost) encode(e *codec.Encoder) {
	putHost(e, &c.Host)
	e.Uint(c.Before)
}

func (c *ReleaseHost) encode(e *codec.Encoder) {
	e.String(c.Connector)
	e.Uint(c.Term)
}

func (c *ClaimHost) apply(d *draft) Reply {
	hosts, h := Hosts(&d.State), c.Host
	h.Term = max(h.Term, d.hosting.lastTerm+1)
	i, found := findHost(hosts, h.Connector)
	switch {
	case h.Connector == "" || h.Term > maxTerm:
		return refuse(CodeInvalid, "a connector needs a name, and a term of at most %d", maxTerm)
	case !h.current(&d.State):
		return refuse(CodeConflict, "member %s", h.Member)
	case found && hosts[i].Term != c.Before, !found && c.Before != 0:
		return refuse(CodeConflict, "the host of %q", h.Connector)
	case found:
		hosts[i] = h
	case len(hosts) == MaxHosts:
		return refuse(CodeLimit, "%d connectors", MaxHosts)
	default:
		hosts = slices.Insert(hosts, i, h)
	}
	d.hosting, d.changed = hostTable{hosts: hosts, lastTerm: h.Term}, true
	return Reply{}
}

func (c *ReleaseHost) apply(d *draft) Reply {
	hosts := Hosts(&d.State)
	if i, found := findHost(hosts, c.Connector); found && hosts[i].Term == c.Term {
		d.hosting.hosts, d.changed = slices.Delete(hosts, i, i+1), true
	}
	return Reply{}
}

func putHost(e *codec.Encoder, h *Host) {
	e.String(h.Connector)
	PutMemberID(e, &h.Member)
	e.Uint(h.Incarnation)
	e.Uint(h.Boot)
	e.Uint(h.Term)
}

func readHost(d *codec.Decoder) Host {
	return Host{
		Connector: d.String(MaxConnectorBytes), Member: ReadMemberID(d),
		Incarnation: d.Uint(codec.NoLimit), Boot: d.Uint(codec.NoLimit), Term: d.Uint(maxTerm),
	}
}

func (t *hostTable) encode(e *codec.Encoder) {
	e.Uint(t.lastTerm)
	codec.PutList(e, t.hosts, putHost)
}

func readHostTable(d *codec.Decoder) hostTable {
	return hostTable{lastTerm: d.Uint(maxTerm), hosts: codec.List(d, MaxHosts, readHost)}
}

func (t *hostTable) check() error {
	for i, h := range t.hosts {
		if h.Term == 0 || h.Term > t.lastTerm || i > 0 && t.hosts[i-1].Connector >= h.Connector {
			return errors.New("the hosts of connectors are not in order")
		}
	}
	return nil
}
