// Package bridge has aliases of the router's types, and functions that forward to it.
//
// Deprecated: It was never meant for applications, and nothing in this module uses it. Use package
// grid/client, or the same names in package grid/cluster.
package bridge

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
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

// DispatchConfig is [router.DispatchConfig].
func DispatchConfig(r *Router, dial wire.Dialer, awaitCopies func(context.Context)) dispatch.Config {
	return router.DispatchConfig(r, dial, awaitCopies)
}

// SnapshotCluster is [router.SnapshotCluster].
type SnapshotCluster = router.SnapshotCluster

// RemoteSnapshots is [router.RemoteSnapshots].
func RemoteSnapshots(r *Router) SnapshotCluster { return router.RemoteSnapshots(r) }
