package membership

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
)

// probeRequest asks another member for its identity. A member that is forming a cluster also uses
// it to request a vote.
type probeRequest struct {
	Founder control.MemberID // the member that requests a vote; empty if none does
	Asker   control.MemberID // the member that asks for its own previous incarnation; empty if none does
	Known   uint64           // the receiver's incarnation as known to the sender; 0 if unknown
}

// probeResponse answers a probeRequest.
type probeResponse struct {
	Member  control.Member // the record to admit it with; Voter and State are ignored
	Control uint64         // its incarnation in the control group
	Cluster control.ClusterID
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

// probed handles a probeRequest.
func (cp *ControlPlane) probed(p probeRequest) probeResponse {
	s := cp.Cluster.State()
	cp.identity.learnIncarnation(p.Known, cp.blank)
	former := control.Member{}
	if m, ok := s.Member(p.Asker); ok {
		former = *m
	}
	return probeResponse{
		Member: cp.network.Record(), Control: cp.identity.ControlID.Incarnation, Cluster: s.Cluster, Blank: cp.blank(),
		Granted: p.Founder != "" && cp.identity.CheckLostLogs() == nil && cp.consent.grant(p.Founder), Former: former.Incarnation, Disk: cp.disk.Logs != nil, Store: cp.cfg.Store != nil,
	}
}

func (cp *ControlPlane) probe(ctx context.Context, to control.MemberID, p probeRequest) (probeResponse, error) {
	if to == cp.identity.ID {
		return cp.probed(p), nil
	}
	ctx, cancel := context.WithTimeout(ctx, CallTime)
	defer cancel()
	b, err := cp.network.Call(ctx, to, rpc.CallProbe, p.encode())
	if err != nil {
		return probeResponse{}, err
	}
	return decodeProbed(b)
}

// IdentityOf asks a member for its own record, and for the cluster that it belongs to.
func (cp *ControlPlane) IdentityOf(ctx context.Context, id control.MemberID) (control.Member, control.ClusterID, error) {
	answer, err := cp.probe(ctx, id, probeRequest{})
	return answer.Member, answer.Cluster, err
}
