package cluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/codec"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// exportChunk is the size of one item of a stream that carries a partition.
const exportChunk = 64 << 10

// probeRequest is what one member asks another: who are you. From the founder of a
// cluster it is also the question whether the other lets it found.
type probeRequest struct {
	Founder MemberID // empty: no such question
	Asker   MemberID // who wants to know what is known of its former life; empty: nobody
	Known   uint64   // incarnation of the other one that the asker knows, 0: none
}

// probeResponse is the answer.
type probeResponse struct {
	Member  Member // as it wants to be admitted; Voter and State do not count
	Control uint64 // its incarnation in the control group
	Cluster ClusterID
	Blank   bool // it has no control state of any kind
	Granted bool // the founder may found
	Disk    bool
	Store   bool
	Former  uint64 // incarnation of the asker that is known, 0: none
}

func (p *probeRequest) encode() []byte {
	e := &codec.Encoder{}
	control.PutMemberID(e, &p.Founder)
	control.PutMemberID(e, &p.Asker)
	e.Uint(p.Known)
	return e.B
}

func (p *probeResponse) encode() []byte {
	e := &codec.Encoder{}
	control.PutMember(e, &p.Member)
	e.Uint(p.Control)
	e.B = append(e.B, p.Cluster[:]...)
	for _, v := range []bool{p.Blank, p.Granted, p.Disk, p.Store} {
		e.Bool(v)
	}
	e.Uint(p.Former)
	return e.B
}

func decodeProbed(b []byte) (p probeResponse, err error) {
	d := &codec.Decoder{B: b}
	p.Member = control.ReadMember(d)
	p.Control = d.Uint(codec.NoLimit)
	d.Fixed(p.Cluster[:])
	for _, v := range []*bool{&p.Blank, &p.Granted, &p.Disk, &p.Store} {
		*v = d.Bool()
	}
	p.Former = d.Uint(codec.NoLimit)
	return p, rpc.Damaged(d.Done())
}

// memberCall answers another member.
func (n *Node) memberCall(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	switch kind {
	case rpc.CallPropose:
		return n.proposeControl(ctx, body)
	case rpc.CallVersion:
		if _, leads := n.cgroup.Leading(); !leads {
			return nil, n.controlNotLeader()
		}
		version, err := n.agreedVersion(ctx)
		e := &codec.Encoder{}
		e.Uint(version)
		return e.B, err
	case rpc.CallProbe:
		d := &codec.Decoder{B: body}
		p := probeRequest{Founder: control.ReadMemberID(d), Asker: control.ReadMemberID(d), Known: d.Uint(codec.NoLimit)}
		if err := d.Done(); err != nil {
			return nil, rpc.Malformed(err)
		}
		answer := n.probed(p)
		return answer.encode(), nil
	case rpc.CallReport:
		d := &codec.Decoder{B: body}
		g := GroupID(d.Uint(control.GroupLimit))
		if err := d.Done(); err != nil {
			return nil, rpc.Malformed(err)
		}
		return encodeReport(n.report(g), n.cfg.Store != nil), nil
	case rpc.CallStored:
		grid, err := n.stored(ctx)
		return encodeStored(&grid), err
	case rpc.CallDigest:
		return n.answerDigest(ctx, body)
	case rpc.CallQuarantine:
		return nil, n.answerQuarantine(body)
	case rpc.CallLookup:
		return n.answerLookup(ctx, body)
	case rpc.CallBrowseStore:
		return n.answerBrowse(ctx, body)
	case rpc.CallControlDigest:
		if !n.cfg.first {
			return n.answerControlDigest(ctx)
		}
	case rpc.CallEnforce:
		if n.cfg.Security != nil {
			return nil, n.security.users.enforce(ctx, body)
		}
	case rpc.CallArrival, rpc.CallRoom, rpc.CallSurvey, rpc.CallReach, rpc.CallFarewell, rpc.CallKept:
		return scaleCalls{n}.answer(ctx, kind, body)
	case rpc.CallClocks:
		return n.answerClocks(), nil
	case rpc.CallLevel:
		if !n.cfg.first {
			return newLevelUpgrader(&n.controlPlane).answerLevel(ctx, body)
		}
	}
	return nil, &wire.Error{Code: rpc.CodeInvalid, Message: fmt.Sprintf("unknown request %d among members (is the other member newer?)", kind)}
}

// probed answers a probe.
func (cp *controlPlane) probed(p probeRequest) probeResponse {
	s := cp.control.State()
	cp.identity.learnIncarnation(p.Known, cp.blank)
	former := Member{}
	if m, ok := s.Member(p.Asker); ok {
		former = *m
	}
	return probeResponse{
		Member: cp.network.self(), Control: cp.identity.controlID.Incarnation, Cluster: s.Cluster, Blank: cp.blank(),
		Granted: p.Founder != "" && cp.identity.checkLostLogs() == nil && cp.consent.grant(p.Founder), Former: former.Incarnation, Disk: cp.disk.storage != nil, Store: cp.cfg.Store != nil,
	}
}

func (cp *controlPlane) probe(ctx context.Context, to MemberID, p probeRequest) (probeResponse, error) {
	if to == cp.identity.name {
		return cp.probed(p), nil
	}
	ctx, cancel := context.WithTimeout(ctx, memberCallTime)
	defer cancel()
	b, err := cp.network.call(ctx, to, rpc.CallProbe, p.encode())
	if err != nil {
		return probeResponse{}, err
	}
	return decodeProbed(b)
}

// memberCallTime bounds a question to a member that answers from memory.
const memberCallTime = 2 * time.Second

func (ps *peerServer) storedOf(ctx context.Context, id MemberID) (StoredGrid, error) {
	if id == ps.identity.name {
		return ps.stored(ctx)
	}
	b, err := ps.call(ctx, id, rpc.CallStored, nil)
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
		e.Uint(uint64(g.Level)) // a program that does not know levels founds nothing on it
	}
	if g.Access != "" {
		e.String(g.Access)
	}
	return e.B
}

func decodeStored(b []byte) (StoredGrid, error) {
	d := &codec.Decoder{B: b}
	var g StoredGrid
	d.Fixed(g.Cluster[:])
	g.Version = d.Uint(codec.NoLimit)
	g.Owner = control.ReadMemberID(d)
	g.Members = codec.List(d, MaxMembers, control.ReadMemberID)
	g.Count = int(d.Uint(MaxPartitions))
	g.Spaces = codec.List(d, space.MaxSpaces, control.ReadDefinition)
	g.LastSpace = space.ID(d.Uint(uint64(^space.ID(0))))
	g.Sinks = codec.List(d, space.MaxSinks, control.ReadSink)
	g.Partitions = codec.List(d, MaxPartitions, func(d *codec.Decoder) StoredPartition {
		p := StoredPartition{ID: space.PartitionID(d.Uint(MaxPartitions - 1))}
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
	return g, rpc.Damaged(d.Done())
}

// report returns how far this member's store has come with the partitions of a
// group, in the order of partitions.
func (n *Node) report(g GroupID) []space.Watermark {
	h := n.replicaOf(g)
	if h == nil || n.cfg.Store == nil {
		return nil
	}
	marks := n.cfg.Store.Watermarks()
	var out []space.Watermark
	for _, p := range sortedPartitions(h.fsm.all()) {
		// A watermark's sink is not needed here; its place carries the partition.
		out = append(out, space.Watermark{Sink: space.SinkID(p.ID()), Seq: marks[p.ID()]})
	}
	return out
}

func encodeReport(marks []space.Watermark, keeps bool) []byte {
	e := &codec.Encoder{}
	codec.PutList(e, marks, func(e *codec.Encoder, w *space.Watermark) {
		e.Uint(uint64(w.Sink))
		e.Uint(uint64(w.Seq))
	})
	e.Bool(keeps)
	return e.B
}

// decodeReport reads how far a member's store has come, and whether it keeps one.
func decodeReport(b []byte) (marks []space.Watermark, keeps bool, err error) {
	d := &codec.Decoder{B: b}
	marks = codec.List(d, MaxPartitions, func(d *codec.Decoder) space.Watermark {
		return space.Watermark{Sink: space.SinkID(d.Uint(MaxPartitions - 1)), Seq: space.Seq(d.Uint(codec.NoLimit))}
	})
	keeps = d.Bool()
	return marks, keeps, rpc.Damaged(d.Done())
}

// exportTo streams a partition out of the store to another member.
func (ps *peerServer) exportTo(ctx context.Context, body []byte, send func([]byte) error) error {
	d := &codec.Decoder{B: body}
	p := space.PartitionID(d.Uint(MaxPartitions - 1))
	if err := d.Done(); err != nil {
		return rpc.Malformed(err)
	}
	if ps.cfg.Store == nil {
		return rpc.ToWire(ErrUnavailable)
	}
	w := bufio.NewWriterSize(writerFunc(func(b []byte) (int, error) { return len(b), send(b) }), exportChunk)
	err := ps.cfg.Store.Export(ctx, p, w)
	if err == nil {
		err = w.Flush()
	}
	if err != nil {
		return rpc.ToWire(err)
	}
	return nil
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// importFrom reads a partition out of another member's store and begins a
// history with it.
func (ps *peerServer) importFrom(ctx context.Context, m MemberID, p space.PartitionID, b space.Beginning) (*space.Partition, error) {
	stream, err := ps.exportOf(ctx, m, p)
	if err != nil {
		return nil, err
	}
	// What is left of the stream is of no interest.
	defer func() { _ = stream.stream.Close() }()
	return ps.cfg.Store.Import(ctx, stream, b)
}

// exportOf opens another member's export of a partition, for the caller to close.
func (ps *peerServer) exportOf(ctx context.Context, m MemberID, p space.PartitionID) (*streamReader, error) {
	addr, err := ps.peerAddr(string(m))
	if err != nil {
		return nil, err
	}
	conn, err := ps.links.Connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	e := &codec.Encoder{}
	e.Uint(uint64(p))
	stream, err := conn.Stream(ctx, rpc.CallExport, e.B)
	if err != nil {
		return nil, rpc.FromWire(err)
	}
	return &streamReader{ctx: ctx, stream: stream}, nil
}

// streamReader reads the items of a stream as bytes.
type streamReader struct {
	ctx    context.Context
	stream *wire.Stream
	rest   []byte
}

func (r *streamReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		item, err := r.stream.Recv(r.ctx)
		if errors.Is(err, io.EOF) {
			return 0, io.EOF
		}
		if err != nil {
			return 0, rpc.FromWire(err)
		}
		r.rest = item
	}
	k := copy(b, r.rest)
	r.rest = r.rest[k:]
	return k, nil
}
