package web

import (
	"context"
	"net/http"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// writeWithID writes one entry under the next id of its table's sequence. An id does not lead to the partition
// of a deduplication record, so a request with an Idempotency-Key runs at most once, as a batch does.
func (s *Server) writeWithID(w http.ResponseWriter, r *http.Request, def *space.Definition, op space.Op) error {
	ids, err := s.grid.NextIDs(r.Context(), def.Name, 1)
	if err != nil {
		return err
	}
	declared.SetID(def, &op, ids[0])
	id := idempotentOf(r)
	if id == nil {
		return s.writeOne(w, r, def, op)
	}
	plain := r.WithContext(context.WithValue(r.Context(), idempotentKey{}, nil))
	return id.runOnce(r.Context(), w, func(w http.ResponseWriter) error { return s.writeOne(w, plain, def, op) })
}

// drawIDs gives ids to the writes of a batch that have neither a key nor an error. If that fails, it is their error.
func (s *Server) drawIDs(ctx context.Context, def *space.Definition, ops []space.Op, errs []error) {
	var keyless []int
	for i := range ops {
		if ops[i].Key == nil && errs[i] == nil {
			keyless = append(keyless, i)
		}
	}
	if keyless == nil {
		return
	}
	ids, err := s.grid.NextIDs(ctx, def.Name, len(keyless))
	for n, i := range keyless {
		if errs[i] = err; err == nil {
			declared.SetID(def, &ops[i], ids[n])
		}
	}
}
