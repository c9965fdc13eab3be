package readers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// DoIDs is the verb of a handle.IDRequest, which is answered with a list of ids.
const DoIDs = handle.DoIDs

const (
	// reserveTimeout limits taking a block from a reserve. sequencePatience is how long that waits for the database.
	reserveTimeout   = 5 * time.Second
	sequencePatience = 500 * time.Millisecond
)

// nextIDs answers a request with DoIDs from this member's block for the space.
func (m *Manager) nextIDs(ctx context.Context, request []byte) ([]int64, error) {
	var q handle.IDRequest
	if err := json.Unmarshal(request, &q); err != nil || q.Count < 1 || q.Count > handle.MaxIDsPerRequest {
		return nil, noIDs(fmt.Sprintf("a request asks for 1 to %d ids", handle.MaxIDsPerRequest))
	}
	def, reader := m.ownerOf(q.Space)
	if q.Counter && (def == nil || def.Source.Number == 0) {
		return m.countIDs(ctx, &q)
	}
	if reader == nil {
		if err := m.router.Agree(ctx); err != nil {
			return nil, err
		}
		if def, reader = m.ownerOf(q.Space); reader == nil {
			return nil, noIDs(fmt.Sprintf("space %q has no sequence, because no reader with owner: grid fills it", q.Space))
		}
	}
	if control.IsDeclared(reader) {
		return nil, &space.Error{
			Code: space.CodeLoading, Detail: fmt.Sprintf("space %q waits for reader %s and its database", q.Space, reader.Name),
			Hint: "nothing was written; spacegrid doctor shows why",
		}
	}
	from := idSource{space: def.ID, reader: reader.Number, config: reader.Config}
	if ids := m.takeNear(ctx, from, &q); ids != nil {
		return ids, nil
	}
	ids, err := m.ids.take(ctx, from, wishOf(m.router.State(), &q), func(ctx context.Context, n int) ([]int64, error) {
		return m.drawIDs(ctx, reader, def, n)
	})
	switch _, none := errors.AsType[*source.NoSequenceError](err); {
	case none && q.IfSequence:
		return make([]int64, q.Count), nil
	case errors.Is(err, source.ErrNoIDs):
		return nil, noIDs(err.Error())
	case err != nil: // it may name hosts and roles, so it goes only to the log
		return nil, &space.Error{
			Code:   space.CodeUnreachable,
			Detail: fmt.Sprintf("space %q has no ids in reserve, and the database of reader %s has not given new ones in time", q.Space, reader.Name),
			Hint:   fmt.Sprintf("nothing was written; bring the database back, and retry (the log of member %s has the cause)", m.Node.Name()),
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

// drawIDs returns 1 to n ids for this member's block: from the table's reserve, or else from the database.
func (m *Manager) drawIDs(ctx context.Context, reader *cluster.Reader, def *space.Definition, n int) (ids []int64, err error) {
	defer func() {
		if err != nil && !errors.Is(err, source.ErrNoIDs) && !errors.Is(err, context.Canceled) {
			m.Logger.Warn("drawing ids from the database failed", "reader", reader.Name, "space", def.Name, "err", err)
		}
	}()
	_, db, err := m.finder(reader)
	if err != nil {
		return nil, err
	}
	sequencer, ok := db.Source.(source.Sequencer)
	table := slices.IndexFunc(db.tables, func(t source.Table) bool { return t.Space == def.Name })
	if !ok || table < 0 {
		return nil, &source.NoSequenceError{Table: fmt.Sprintf("space %q", def.Name)}
	}
	reserve := newIDReserve()
	if from, ok := sequencer.(source.Reserver); ok && m.router.State().Level >= space.LevelSharedTables {
		switch taken, rest, err := takeReserved(ctx, newIDStore(m.router, def), from, table, n); {
		case err != nil:
			m.Logger.Warn("the reserve of ids is unavailable, so the database is asked", "reader", reader.Name, "space", def.Name, "err", err)
		case len(taken) > 0:
			return taken, nil
		default:
			reserve = rest
		}
	}
	if ids, err = sequencer.NextIDs(ctx, table, n); err != nil {
		return nil, err
	}
	if ids = slices.DeleteFunc(ids, func(id int64) bool { return id <= reserve.Given }); len(ids) == 0 {
		return nil, fmt.Errorf("%w: sequence %s has been set back below ids that the grid has given out; run: SELECT setval('%[2]s', %d);",
			source.ErrNoIDs, reserve.Sequence, reserve.Given)
	}
	return ids, nil
}

// takeReserved takes up to n ids from a reserve, and returns what is left of it. If the database answers in time, the
// reserve is first compared with its sequence, so that a setval takes effect with the next block.
func takeReserved(ctx context.Context, store *idStore, from source.Reserver, table, n int) (ids []int64, rest *idReserve, err error) {
	ctx, cancel := context.WithTimeout(ctx, reserveTimeout)
	defer cancel()
	asking, stop := context.WithTimeout(ctx, sequencePatience)
	defer stop()
	rest, err = store.update(ctx, func(r *idReserve) bool {
		if ids = nil; len(r.Ranges) == 0 {
			return false
		}
		switch sequence, err := from.Sequence(asking, table, r.Ranges); {
		case errors.Is(err, source.ErrNoIDs):
			return false
		case err == nil && r.follow(&sequence):
			return true
		}
		ids = r.take(n)
		return true
	})
	return ids, rest, err
}

func noIDs(detail string) error {
	return &space.Error{Code: space.CodeInvalid, Detail: detail, Hint: "nothing was written"}
}
