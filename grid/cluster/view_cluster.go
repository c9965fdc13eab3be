package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
)

// NewViews returns the views of a client that uses r. It is exported for package grid.
func NewViews(r *Router) *view.Set {
	host, _ := os.Hostname() // the name is only a hint for people
	return view.NewSet(view.Config{
		Cluster: viewCluster{r}, Instance: fmt.Sprintf("%.24s/%d", host, os.Getpid()), Unavailable: ErrUnavailable, Closed: rpc.ErrAfterClose,
	})
}

// viewCluster implements view.Cluster with a router.
type viewCluster struct{ r *Router }

func (c viewCluster) Spaces() []space.Definition { return c.r.State().Spaces }

func (c viewCluster) Space(id space.ID) (*space.Definition, error) {
	s := c.r.State()
	switch def, ok := s.SpaceByID(id); {
	case ok:
		return def, nil
	case id > s.LastSpace:
		return nil, fmt.Errorf("%w: this member has not heard of space %d yet", ErrUnavailable, id)
	}
	return nil, &space.Error{Code: space.CodeNoSpace, Detail: "the space of this view was dropped", Hint: "open the view again once it exists"}
}

func (c viewCluster) Partitions() int { return len(c.r.State().Table) }

func (c viewCluster) Members() []string {
	members := c.r.State().Members
	names := make([]string, len(members))
	for i := range members {
		names[i] = string(members[i].ID)
	}
	return names
}

func (c viewCluster) Permanent(err error) bool { return errors.Is(err, ErrRouterClosed) }

// Loading reads the empty key, which no entry has.
func (c viewCluster) Loading(ctx context.Context, id space.ID, p space.PartitionID) (bool, error) {
	lookup := Lookup{Get: rpc.Get{Partition: p, Space: id}}
	c.r.Read(ctx, Linearizable, []*Lookup{&lookup})
	return lookup.Found.Code == space.CodeLoading, lookup.Err
}

func (c viewCluster) Connect(ctx context.Context, member string, about space.ID) (view.Conn, error) {
	return router.ConnectSite(ctx, c.r, MemberID(member), func(r *Remote) rpc.Views { return r.Views(about) })
}

func (c viewCluster) Follow(ctx context.Context, req *view.FollowRequest, apply func(*view.Item) error) error {
	follow := FollowRequest{Space: req.Space.ID, Elements: req.Space.Together, View: &rpc.ViewOptions{Template: req.Template, Predicate: req.Predicate, FirstReplica: req.Attempt}}
	if req.Watermarks {
		follow.View.Origins = req.Space.Origins
	}
	for p, at := range req.From {
		follow.From = append(follow.From, FollowFrom{Partition: space.PartitionID(p), After: at})
	}
	var item view.Item
	return c.r.Follow(ctx, follow, func(it FollowItem) error {
		item = viewItem(req.Space, &it, item.Watermarks[:0])
		return apply(&item)
	})
}

var viewItemKinds = [...]view.ItemKind{FollowChanges: view.Changes, FollowEntries: view.Page, FollowReady: view.Ready, FollowReset: view.Reset}

// viewItem converts an item of a Follow. It turns the entries of the space of origins into
// watermarks, which it appends to the given slice.
func viewItem(def *space.Definition, it *FollowItem, watermarks []pending.Watermark) view.Item {
	item := view.Item{Kind: view.Changes, Partition: it.Partition, Position: it.Position, Changes: it.Changes[:0]}
	if int(it.Kind) < len(viewItemKinds) {
		item.Kind = viewItemKinds[it.Kind]
	}
	addWatermark := func(key, value []byte) {
		if origin, stamp, ok := def.Watermark(key, value); ok {
			watermarks = append(watermarks, pending.Watermark{Origin: origin, Stamp: stamp})
		}
	}
	if it.Space == def.ID {
		item.Entries = it.Entries
	} else {
		for i := range it.Entries {
			addWatermark(it.Entries[i].Key, it.Entries[i].Value)
		}
	}
	for i := range it.Changes {
		if c := &it.Changes[i]; c.Space == def.ID {
			item.Changes = append(item.Changes, *c)
		} else if c.Op != space.Claimed {
			addWatermark(c.Key, c.Value)
		}
	}
	item.Watermarks = watermarks
	return item
}
