package membership

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// StoredGrid is a store's metadata about its grid. It is zero for a new store.
type StoredGrid struct {
	Cluster control.ClusterID
	// Version is the version of the control state that this metadata reflects. It keeps growing
	// across cold starts, so the store with the greater Version has the newer metadata.
	Version uint64
	Level   space.Level      // the cluster's level at the last Bind
	Owner   control.MemberID // the member that the store belongs to
	// Members lists the cluster's members by name, except those declared lost. A cold start needs
	// all of them, or a majority if loss is accepted.
	Members []control.MemberID
	Count   int // the number of partitions in the grid
	// Begun is true once every partition has served. From then on, a partition that no store has
	// counts as lost.
	Begun      bool
	Spaces     []space.Definition
	LastSpace  space.ID
	Sinks      []control.Sink
	Partitions []StoredPartition
	// Access holds the users of a secured grid, as opaque text. It is empty for an open grid.
	Access string
	// Readers are the readers that fill spaces from databases.
	Readers []control.Reader
	// Moment names the backup that the store was restored from, until all partitions have served.
	Moment string
	// Settings are those of State.Settings, as opaque text.
	Settings string
}

// StoredPartition is a store's progress on one partition.
type StoredPartition struct {
	ID space.PartitionID
	// Position is the last change in the store, and Epoch is the epoch of the leader that made it.
	// Within one history, the store with the greater Seq is newer. Across histories, the one with
	// the greater Epoch is, because each history starts above the stored epochs of its
	// predecessors.
	Position space.Position
	Epoch    space.Epoch
	Clock    space.Time // the partition's clock at that change
	// Unfinished is the Index that Leave recorded at Position, or 0 if there is none. It breaks
	// ties between stores at the same Position: the greater one is newer.
	Unfinished uint64
}

// StoredOf describes the contents of a member's store.
func (ps *PeerServer) StoredOf(ctx context.Context, id control.MemberID) (StoredGrid, error) {
	if id == ps.identity.ID {
		return ps.Stored(ctx)
	}
	b, err := ps.Call(ctx, id, rpc.CallStored, nil)
	if err != nil {
		return StoredGrid{}, err
	}
	return decodeStored(b)
}

func encodeStored(g *StoredGrid) []byte {
	e := &codec.Encoder{}
	e.B = append(e.B, g.Cluster[:]...)
	e.Uint(g.Version)
	control.PutMemberID(e, &g.Owner)
	codec.PutList(e, g.Members, control.PutMemberID)
	e.Uint(uint64(g.Count))
	codec.PutList(e, g.Spaces, control.PutDefinition)
	e.Uint(uint64(g.LastSpace))
	codec.PutList(e, g.Sinks, control.PutSink)
	codec.PutList(e, g.Partitions, func(e *codec.Encoder, p *StoredPartition) {
		e.Uint(uint64(p.ID))
		e.B = append(e.B, p.Position.History[:]...)
		e.Uint(uint64(p.Position.Seq))
		e.Uint(uint64(p.Epoch))
		e.Int(int64(p.Clock))
	})
	control.PutSinkSettings(e, g.Sinks)
	e.Bool(g.Begun)
	for i := range g.Partitions {
		e.Uint(g.Partitions[i].Unfinished)
	}
	if g.Level > space.LevelFirst {
		e.Uint(uint64(g.Level)) // a program without levels rejects this, and so forms no cluster from it
	}
	if g.Access != "" || len(g.Readers) > 0 || g.Moment+g.Settings != "" {
		e.String(g.Access)
	}
	if len(g.Readers) > 0 || g.Moment+g.Settings != "" {
		control.PutReaders(e, g.Readers)
	}
	if g.Moment+g.Settings != "" {
		e.String(g.Moment)
	}
	if g.Settings != "" {
		e.String(g.Settings)
	}
	return e.B
}

func decodeStored(b []byte) (StoredGrid, error) {
	d := &codec.Decoder{B: b}
	var g StoredGrid
	d.Fixed(g.Cluster[:])
	g.Version = d.Uint(codec.NoLimit)
	g.Owner = control.ReadMemberID(d)
	g.Members = codec.List(d, control.MaxMembers, control.ReadMemberID)
	g.Count = int(d.Uint(control.MaxPartitions))
	g.Spaces = codec.List(d, space.MaxSpaces, control.ReadDefinition)
	g.LastSpace = space.ID(d.Uint(uint64(^space.ID(0))))
	g.Sinks = codec.List(d, space.MaxSinks, control.ReadSink)
	g.Partitions = codec.List(d, control.MaxPartitions, func(d *codec.Decoder) StoredPartition {
		p := StoredPartition{ID: space.PartitionID(d.Uint(control.MaxPartitions - 1))}
		d.Fixed(p.Position.History[:])
		p.Position.Seq = space.Seq(d.Uint(codec.NoLimit))
		p.Epoch = space.Epoch(d.Uint(codec.NoLimit))
		p.Clock = space.Time(d.Int())
		return p
	})
	control.ReadSinkSettings(d, g.Sinks)
	g.Begun = d.Bool()
	for i := range g.Partitions {
		g.Partitions[i].Unfinished = d.Uint(codec.NoLimit)
	}
	if d.More() {
		g.Level = codec.Level(d)
	}
	if d.More() {
		g.Access = d.String(control.MaxAccessBytes)
	}
	if d.More() {
		g.Readers = control.ReadReaders(d)
	}
	if d.More() {
		g.Moment = d.String(rpc.MaxNameBytes)
	}
	if d.More() {
		g.Settings = d.String(control.MaxSettingsBytes)
	}
	return g, rpc.Damaged(d.Done())
}
