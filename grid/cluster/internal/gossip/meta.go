package gossip

import (
	"fmt"

	"github.com/hashicorp/memberlist"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Flags are what a member says of itself in one bit each.
type Flags uint32

// The flags of a member. Unknown ones are passed on as they are.
const (
	FlagAdmitted Flags = 1 << 0 // the control group has admitted it
	FlagDisk     Flags = 1 << 1 // it has a data directory
	FlagDraining Flags = 1 << 2 // it is handing over what it holds
	FlagLeaving  Flags = 1 << 3 // it goes now; set by Gossip.Leave
	// FlagSameHost says that Meta.Peer is on the IP address of its gossip, so others need not resolve it.
	FlagSameHost Flags = 1 << 4
	// FlagDeploying says that its units are not deployed yet. It comes with FlagDraining, which then means nothing more:
	// that is the flag for which members of release 0.5 withhold a leadership.
	FlagDeploying Flags = 1 << 5
)

// MaxVersionBytes bounds the version of the program in [Meta].
const MaxVersionBytes = 32

// MaxMetaBytes bounds the encoded [Meta]; gossip carries it in single packets.
const MaxMetaBytes = memberlist.MetaMaxSize

// Meta is what a member tells everybody about itself by gossip: enough to reach
// it, and hints. Nothing in it is agreed upon.
type Meta struct {
	Member      control.MemberID
	Incarnation uint64
	Boot        uint64 // starts within the incarnation, see [Member]
	Peer        string // host:port, as all addresses
	RESP        string
	HTTP        string
	Zone        string
	// Version is the version of the program, at most MaxVersionBytes long.
	Version string
	// StateVersion is the version of the control state that the member has
	// applied. Whoever sees a greater one than its own is behind.
	StateVersion uint64
	Flags        Flags
	// Newest is the highest level that the program knows. Those of version 0.1.0-dev say
	// nothing of it, which is space.LevelFirst.
	Newest space.Level
	// Cluster is zero until the member is part of one at space.LevelManaged. Members of
	// different clusters do not gossip with each other.
	Cluster control.ClusterID
}

const metaFormat = 1

// fieldCluster is the number of a field behind Newest, and clusterBytes what it takes. It is left
// out of a description that has no room for it.
const (
	fieldCluster = 20
	clusterBytes = 2 + len(control.ClusterID{})
)

// encode returns the binary form, or an error when it has more than
// [MaxMetaBytes] or would be refused by those who receive it.
func (m *Meta) encode() ([]byte, error) {
	e := &codec.Encoder{}
	e.Byte(metaFormat)
	control.PutMemberID(e, &m.Member)
	e.Uint(m.Incarnation)
	e.Uint(m.Boot)
	e.String(m.Peer)
	e.String(m.RESP)
	e.String(m.HTTP)
	e.String(m.Zone)
	e.String(m.Version)
	e.Uint(m.StateVersion)
	e.Uint(uint64(m.Flags))
	if m.Newest > space.LevelFirst {
		e.Uint(uint64(m.Newest))
		if !m.Cluster.IsZero() && len(e.B)+clusterBytes <= MaxMetaBytes {
			e.Field(fieldCluster, func(e *codec.Encoder) { e.B = m.Cluster[:] })
		}
	}
	if len(e.B) > MaxMetaBytes {
		return nil, fmt.Errorf("cluster: the description of member %q has %d bytes, gossip carries %d: use shorter names and addresses", m.Member, len(e.B), MaxMetaBytes)
	}
	if _, err := decodeMeta(e.B); err != nil {
		return nil, fmt.Errorf("cluster: the description of member %q cannot be sent: %w", m.Member, err)
	}
	return e.B, nil
}

// decodeMeta reads what encode wrote and keeps no reference to b. Bytes after
// the known fields are left alone, so that later versions can add some.
func decodeMeta(b []byte) (Meta, error) {
	if len(b) > MaxMetaBytes {
		return Meta{}, &control.CorruptError{What: "description of a member", Err: fmt.Errorf("%d bytes", len(b))}
	}
	d := &codec.Decoder{B: b}
	if f := d.Byte(); d.Err == nil && f != metaFormat {
		d.Fail(fmt.Errorf("format %d is unknown", f))
	}
	m := Meta{
		Member:       control.ReadMemberID(d),
		Incarnation:  d.Uint(codec.NoLimit),
		Boot:         d.Uint(codec.NoLimit),
		Peer:         d.String(control.MaxAddressBytes),
		RESP:         d.String(control.MaxAddressBytes),
		HTTP:         d.String(control.MaxAddressBytes),
		Zone:         d.String(control.MaxZoneBytes),
		Version:      d.String(MaxVersionBytes),
		StateVersion: d.Uint(codec.NoLimit),
		Flags:        Flags(d.Uint(uint64(^Flags(0)))),
	}
	if d.More() {
		m.Newest = codec.Level(d)
	}
	for rest := (&codec.Decoder{B: d.B}); m.Newest > space.LevelFirst && rest.More(); {
		if number, value := rest.Field(); number == fieldCluster {
			value.Fixed(m.Cluster[:])
		}
	}
	if d.Err == nil {
		d.Err = control.CheckMemberID(m.Member)
	}
	if d.Err != nil {
		return Meta{}, &control.CorruptError{What: "description of a member", Err: d.Err}
	}
	return m, nil
}
