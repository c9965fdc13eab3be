package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// exportChunk is the size in bytes of one item in a partition export stream.
const exportChunk = 64 << 10

// probeRequest asks another member for its identity. A member that is forming a cluster also uses
// it to request a vote.
type probeRequest struct {
	Founder MemberID // the member that requests a vote; empty if none does
	Asker   MemberID // the member that asks for its own previous incarnation; empty if none does
	Known   uint64   // the receiver's incarnation as known to the sender; 0 if unknown
}

// probeResponse answers a probeRequest.
type probeResponse struct {
	Member  Member // the record to admit it with; Voter and State are ignored
	Control uint64 // its incarnation in the control group
	Cluster ClusterID
	Blank   bool // it has no control state of any kind
	Granted bool // it votes for Founder
	Disk    bool
	Store   bool
	Former  uint64 // Asker's incarnation as known to the responder; 0 if unknown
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

// memberCall dispatches a request from another member.
func (n *localNode) memberCall(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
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
	case rpc.CallPositions:
		return memberViews{n}.answerPositions(ctx, body)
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
	case rpc.CallArrival, rpc.CallRoom, rpc.CallSurvey, rpc.CallReach, rpc.CallFarewell, rpc.CallKept, rpc.CallProbeDisk:
		return scaleCalls{n}.answer(ctx, kind, body)
	case rpc.CallCondition:
		return json.Marshal(n.condition())
	case rpc.CallRecover:
		return n.obeyRecovery(body)
	case rpc.CallConnector:
		return n.connectors.answer(ctx, body)
	case rpc.CallRelay:
		return n.bus.AnswerMember(ctx, body)
	case rpc.CallPressure:
		return n.answerPressure(body)
	case rpc.CallUses:
		return nil, n.evictor.answerUses(body)
	case rpc.CallUse:
		return answerWith(body, n.evictor.useOf)
	case rpc.CallStamp, rpc.CallOffer:
		return n.order.answer(ctx, kind, body)
	case rpc.CallClocks:
		return n.answerClocks(), nil
	case rpc.CallLevel:
		if !n.cfg.first {
			return newLevelUpgrader(&n.controlPlane).answerLevel(ctx, body)
		}
	}
	return nil, &wire.Error{Code: rpc.CodeInvalid, Message: fmt.Sprintf("unknown request %d among members (is the other member newer?)", kind)}
}

// probed handles a probeRequest.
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

// memberCallTime is the timeout for requests that a member answers from memory.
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

// report returns the store's watermark for each partition of a group, in partition order.
func (n *localNode) report(g GroupID) []space.Watermark {
	h := n.replicaOf(g)
	if h == nil || n.cfg.Store == nil {
		return nil
	}
	marks := n.cfg.Store.Watermarks()
	var out []space.Watermark
	for _, p := range group.SortedPartitions(h.FSM.All()) {
		// The sink id is not needed here, so the field carries the partition id.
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

// decodeReport decodes a member's store watermarks, and whether it has a store at all.
func decodeReport(b []byte) (marks []space.Watermark, keeps bool, err error) {
	d := &codec.Decoder{B: b}
	marks = codec.List(d, MaxPartitions, func(d *codec.Decoder) space.Watermark {
		return space.Watermark{Sink: space.SinkID(d.Uint(MaxPartitions - 1)), Seq: space.Seq(d.Uint(codec.NoLimit))}
	})
	keeps = d.Bool()
	return marks, keeps, rpc.Damaged(d.Done())
}

// exportTo streams a partition from the store to another member.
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

// importFrom loads a partition from another member's store and starts a new history with it.
func (ps *peerServer) importFrom(ctx context.Context, m MemberID, p space.PartitionID, b space.Beginning) (*space.Partition, error) {
	stream, err := ps.exportOf(ctx, m, p)
	if err != nil {
		return nil, err
	}
	// The rest of the stream is not needed.
	defer func() { _ = stream.stream.Close() }()
	return ps.cfg.Store.Import(ctx, stream, b)
}

// exportOf opens an export stream of a partition on another member. The caller must close it.
func (ps *peerServer) exportOf(ctx context.Context, m MemberID, p space.PartitionID) (*streamReader, error) {
	conn, err := ps.connect(ctx, m)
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

// streamReader adapts a stream of items to io.Reader.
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
