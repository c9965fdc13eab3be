package readers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// DoIDs is the verb of a handle.IDRequest, which is answered with a list of ids.
const DoIDs = handle.DoIDs

// nextIDs answers a request with DoIDs from this member's block for the space.
func (m *Manager) nextIDs(ctx context.Context, request []byte) ([]int64, error) {
	var q handle.IDRequest
	if err := json.Unmarshal(request, &q); err != nil || q.Count < 1 || q.Count > handle.MaxIDsPerRequest {
		return nil, noIDs(fmt.Sprintf("a request asks for 1 to %d ids", handle.MaxIDsPerRequest))
	}
	def, reader := m.ownerOf(q.Space)
	if reader == nil {
		if err := m.router.Agree(ctx); err != nil {
			return nil, err
		}
		if def, reader = m.ownerOf(q.Space); reader == nil {
			return nil, noIDs(fmt.Sprintf("space %q has no sequence, because no reader with owner: grid fills it", q.Space))
		}
	}
	ids, err := m.ids.take(ctx, idSource{def.ID, reader.Number, reader.Config}, q.Count, func(ctx context.Context, n int) ([]int64, error) {
		return m.drawIDs(ctx, reader, q.Space, n)
	})
	switch {
	case errors.Is(err, source.ErrNoIDs):
		return nil, noIDs(err.Error())
	case err != nil: // it may name hosts and roles, so it goes only to the log
		return nil, &space.Error{
			Code: space.CodeUnreachable, Detail: fmt.Sprintf("space %q: the database has not given new ids in time", q.Space),
			Hint: fmt.Sprintf("nothing was written; retry, or see the log of member %s", m.Node.Name()),
		}
	}
	return ids, nil
}

// ownerOf returns a space and the reader that writes it behind, or nil for the reader.
func (m *Manager) ownerOf(name string) (*space.Definition, *cluster.Reader) {
	state := m.router.State()
	def, ok := state.Space(name)
	at := slices.IndexFunc(state.Readers, func(r cluster.Reader) bool { return ok && r.Number == def.Source.Number })
	if at < 0 || def.Source.ReadOnly {
		return def, nil
	}
	return def, &state.Readers[at]
}

func (m *Manager) drawIDs(ctx context.Context, reader *cluster.Reader, spaceName string, n int) (ids []int64, err error) {
	_, db, err := m.finder(reader)
	if err == nil {
		sequencer, ok := db.Source.(source.Sequencer)
		table := slices.IndexFunc(db.tables, func(t source.Table) bool { return t.Space == spaceName })
		if !ok || table < 0 {
			return nil, fmt.Errorf("%w: space %q has no sequence; give the entry a key", source.ErrNoIDs, spaceName)
		}
		ids, err = sequencer.NextIDs(ctx, table, n)
	}
	if err != nil && !errors.Is(err, source.ErrNoIDs) && !errors.Is(err, context.Canceled) {
		m.Logger.Warn("drawing ids from the database failed", "reader", reader.Name, "space", spaceName, "err", err)
	}
	return ids, err
}

func noIDs(detail string) error {
	return &space.Error{Code: space.CodeInvalid, Detail: detail, Hint: "nothing was written"}
}
