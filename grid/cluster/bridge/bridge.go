// Package bridge gives package grid/client the router without the rest of package cluster, which links
// raft and Pebble. It is exported only because Go's rule for internal packages requires it. It is not for
// applications, and any release may change it.
package bridge

import (
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Types that package cluster publishes under the same names.
type (
	State       = control.State
	Command     = control.Command
	Reply       = control.Reply
	CreateSpace = control.CreateSpace
	AlterSpace  = control.AlterSpace
	Error       = control.Error

	Level         = rpc.Level
	Get           = rpc.Get
	Found         = rpc.Found
	Match         = rpc.Match
	Matched       = rpc.Matched
	Browse        = rpc.Browse
	Browsed       = rpc.Browsed
	Aggregate     = rpc.Aggregate
	FollowRequest = rpc.FollowRequest
	FollowFrom    = rpc.FollowFrom
	FollowItem    = rpc.FollowItem
	HandlerError  = rpc.HandlerError

	Router         = router.Router
	RemoteTopology = router.RemoteTopology
	Call           = router.Call
	Lookup         = router.Lookup
	TxnPart        = router.TxnPart
)

// Constants that package cluster publishes under the same names.
const (
	CodeInvalid       = control.CodeInvalid
	CodeSpaceConflict = control.CodeSpaceConflict

	Linearizable  = rpc.Linearizable
	Tentative     = rpc.Tentative
	Local         = rpc.Local
	Refused       = rpc.Refused
	FollowChanges = rpc.FollowChanges
	FollowEntries = rpc.FollowEntries
	FollowReady   = rpc.FollowReady
	FollowReset   = rpc.FollowReset
)

// Errors that package cluster publishes under the same names.
var (
	ErrSpaceConflict  = control.ErrSpaceConflict
	ErrUnavailable    = rpc.ErrUnavailable
	ErrIndeterminate  = rpc.ErrIndeterminate
	ErrUnknownHandler = rpc.ErrUnknownHandler
	ErrLineFull       = rpc.ErrLineFull
	ErrRouterClosed   = rpc.ErrRouterClosed
)

// NewRemoteTopology is [router.NewRemoteTopology].
func NewRemoteTopology(dial wire.Dialer, addrs []string) *RemoteTopology {
	return router.NewRemoteTopology(dial, addrs)
}

// NewRouter returns the router of a process that is no member.
func NewRouter(topology *RemoteTopology, dial wire.Dialer) *Router {
	return router.NewRouter(router.RouterConfig{Topology: topology, Dial: dial})
}
