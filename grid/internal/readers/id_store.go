package readers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// kindIDs is the kind of the entry in partition 0 that has an idReserve.
const kindIDs = "ids"

// idStore keeps the idReserve of one table in the space of states, from space.LevelSharedTables on. The host fills it and
// all members take from it, each by compare-and-set, so it needs no fencing by terms.
type idStore struct {
	router *cluster.Router
	def    *space.Definition
	key    []byte
}

func newIDStore(r *cluster.Router, def *space.Definition) *idStore {
	tag := newPositions(len(r.State().Table))[0].tag
	return &idStore{r, def, fmt.Appendf(nil, "%s%d/%s/%d", tag, def.Source.Number, kindIDs, def.ID)}
}

// load returns the reserve and the version of its entry, which is 0 if there is none.
func (s *idStore) load(ctx context.Context) (*idReserve, space.Seq, error) {
	ctx = access.With(ctx, nil)
	history, err := s.history(ctx)
	if err != nil {
		return nil, 0, err
	}
	entries, err := readEntries(ctx, s.router, s.def.Source.State, [][]byte{s.key})
	if err != nil {
		return nil, 0, err
	}
	reserve := newIDReserve()
	if entries[0].Version != 0 {
		text, _, _ := msgp.ReadString(field(entries[0].Value, "reserve"))
		if err := json.Unmarshal(text, reserve); err != nil {
			return nil, 0, fmt.Errorf("the reserve of ids of space %s: %w", s.def.Name, err)
		}
	}
	reserve.enter(history)
	return reserve, entries[0].Version, nil
}

// update calls edit with the reserve, and stores the result if edit returns true. It starts over after a conflict, until
// ctx ends. After an error, the ids that edit has taken must not be used.
func (s *idStore) update(ctx context.Context, edit func(*idReserve) bool) (*idReserve, error) {
	for {
		reserve, version, err := s.load(ctx)
		if err != nil || !edit(reserve) {
			return reserve, err
		}
		if err := s.save(access.With(ctx, nil), reserve, version); !errors.Is(err, space.ErrConflict) {
			return reserve, err
		}
	}
}

// save fails with space.ErrConflict if the entry has changed. It reads the history again afterwards, because a restored
// partition may have the entry with the same version.
func (s *idStore) save(ctx context.Context, reserve *idReserve, version space.Seq) error {
	text, err := json.Marshal(reserve)
	if err != nil {
		return err
	}
	op := space.Op{Code: space.OpPutRow, Space: s.def.Source.State, Kind: space.KindFields, Key: s.key, Match: version}
	if version == 0 {
		op.Mode = space.ModeInsert
	}
	op.Value, err = msgp.AppendValue(nil, map[string]any{"kind": kindIDs, "reader": s.def.Source.Number, "space_id": uint64(s.def.ID), "reserve": string(text)})
	if err != nil {
		return err
	}
	call := &cluster.Call{Ops: []space.Op{op}}
	if s.router.Do(ctx, []*cluster.Call{call}); call.Err != nil {
		return call.Err
	}
	if err := call.Reply.Err(); err != nil {
		return err
	}
	history, err := s.history(ctx)
	if err == nil && history != reserve.History {
		return space.ErrConflict
	}
	return err
}

// history asks the leader of partition 0 for its history.
func (s *idStore) history(ctx context.Context) (string, error) {
	group := s.router.State().Table[0]
	greetings, err := router.Ask(ctx, s.router, group, rpc.Linearizable, func(ctx context.Context, svc rpc.Service) ([]rpc.Greeting, error) {
		return svc.Hello(ctx, group)
	})
	if err != nil {
		return "", err
	}
	for _, x := range greetings {
		if x.Partition == 0 {
			return x.History.String(), nil
		}
	}
	return "", fmt.Errorf("%w: partition 0 is moving", cluster.ErrUnavailable)
}
