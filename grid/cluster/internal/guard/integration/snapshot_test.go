package integration_test

import (
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// snapshots tries every request about a snapshot. One that has no row here is for members only.
func (s *sweep) snapshots(member *rpc.Remote) {
	try := func(q snapshot.Request, right, level access.Right) {
		s.expect(fmt.Sprint("snapshot request ", q.Op), right, level, failure(rpc.AskSnapshot(s.Context(), member, &q)))
	}
	anySpace := s.role.OnSome
	if s.role.Name == "neighbour" {
		anySpace = access.Read
	}
	try(snapshot.Request{Op: snapshot.OpTake}, access.Read, anySpace)
	try(snapshot.Request{Op: snapshot.OpDescribe, Spaces: []space.ID{s.id}}, access.Read, s.role.OnAll)
	try(snapshot.Request{Op: snapshot.OpGet, Keys: []snapshot.Key{{Space: s.id, Key: []byte(accesstest.Key)}}}, access.Read, s.role.OnKey)
	try(snapshot.Request{Op: snapshot.OpScan, Query: snapshot.Query{Space: s.id}}, access.Read, s.role.OnSome)
	try(snapshot.Request{Op: snapshot.OpScan, Query: snapshot.Query{Space: s.id, Spec: []byte{0}}}, access.Read, s.role.OnAll)
	try(snapshot.Request{Op: snapshot.OpClaims, Query: snapshot.Query{Space: s.id}}, access.Read, s.role.OnAll)
	for op := range snapshot.Op(32) {
		switch {
		case slices.Contains([]snapshot.Op{snapshot.OpRenew, snapshot.OpRelease, snapshot.OpProbe}, op):
			try(snapshot.Request{Op: op}, access.LoggedIn, 0)
		case !slices.Contains([]snapshot.Op{snapshot.OpTake, snapshot.OpDescribe, snapshot.OpGet, snapshot.OpScan, snapshot.OpElements, snapshot.OpClaims}, op):
			try(snapshot.Request{Op: op}, 0, 0)
		}
	}
}
