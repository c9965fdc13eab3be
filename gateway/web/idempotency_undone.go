package web

import (
	"crypto/rand"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
)

// noteRecord names the record of a write to the sink, if a shared table may reject the write. The reader's host then makes the
// record a refusal, as it does that of a call.
func (id *idempotent) noteRecord(op *space.Op, key []byte, record *dedupRecord) {
	state := engine.Router(id.s.grid).State()
	def, ok := state.SpaceByID(op.Space)
	if !ok || def.Source.Number == 0 || state.Level < space.LevelIndexChecks || !slices.ContainsFunc(state.Spaces, func(table space.Definition) bool {
		if table.Source.Number != def.Source.Number {
			return false
		}
		_, shared := state.Space(rejected.Queue(table.Name).Name)
		return shared
	}) {
		return
	}
	record.Nonce = make([]byte, rejected.NonceBytes)
	rand.Read(record.Nonce)
	op.Place = order.Place{Write: 2, Note: order.Note("").From(order.Origin{Answer: key, Nonce: record.Nonce})} // it follows its record
}
