package grid

import (
	"crypto/rand"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	rejection "github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// A transaction that a shared table may reject tells the sink which call it was made for. The rejection then names the call, and
// the recorded outcome of its request id becomes a refusal. Where no table is shared, this costs a call two atomic loads.

// answerRef names the deduplication record that a run is about to write.
type answerRef struct{ key, nonce []byte }

// sharingReaders are the numbers of the readers with a shared table, as of one control state.
type sharingReaders struct {
	state   *cluster.State
	numbers []uint64
}

// sharing returns the readers that may reject a transaction. The host of each creates the queue of a shared table's rejections
// before the table takes writes.
func (g *Grid) sharing() []uint64 {
	state := g.unguarded.State()
	if known := g.sharingReaders.Load(); known != nil && known.state == state {
		return known.numbers
	}
	now := &sharingReaders{state: state}
	for i := range state.Spaces {
		def := &state.Spaces[i]
		if def.Source.Number == 0 || def.Source.ReadOnly || state.Level < space.LevelIndexChecks || slices.Contains(now.numbers, def.Source.Number) {
			continue
		}
		if _, shared := state.Space(rejection.Queue(def.Name).Name); shared {
			now.numbers = append(now.numbers, def.Source.Number)
		}
	}
	g.sharingReaders.Store(now)
	return now.numbers
}

// newNonce returns the nonce for the deduplication record of a run, or nil if no rejection can concern it.
func (h *hostedHandler) newNonce(tx *Tx, key []byte) []byte {
	if len(h.g.sharing()) == 0 && !h.g.host.StandIns().Paused.Load() {
		return nil
	}
	tx.handler.answer = &answerRef{key, make([]byte, rejection.NonceBytes)}
	rand.Read(tx.handler.answer.nonce)
	return tx.handler.answer.nonce
}

// origin returns the call that the transaction runs for, which is zero outside a handler.
func (tx *Tx) origin() order.Origin {
	run := tx.handler
	if run == nil {
		return order.Origin{}
	}
	if run.call.Unit == access.WriteUnit { // plain writes, which a port may have given a record
		return originOfWrites(run.call.Body)
	}
	o := order.Origin{Unit: run.call.Unit, Method: run.call.Handler, RequestID: run.call.ID, Request: run.call.Body}
	if run.answer != nil {
		o.Answer, o.Nonce = run.answer.key, run.answer.nonce
	}
	return o
}

// originOfWrites returns the origin that one of the operations in a command has, or the zero value.
func originOfWrites(command []byte) order.Origin {
	var c space.Command
	_ = space.DecodeCommand(&c, command) // the handler has refused a malformed one
	for i := range c.Ops {
		if o, ok := c.Ops[i].Place.Note.Origin(); ok {
			return o
		}
	}
	return order.Origin{}
}

// noteOrigin adds the origin to the first write of each reader with a shared table. It follows a run here or on a worker.
func (h *hostedHandler) noteOrigin(tx *Tx) {
	for _, reader := range h.g.sharing() {
		if place := tx.firstWriteOf(reader, h.g.unguarded.State()); place != nil && tx.source.level() >= space.LevelIndexChecks {
			place.Note = place.Note.From(tx.origin())
		}
	}
}

// firstWriteOf returns the place of a write to a reader's tables, or nil.
func (tx *Tx) firstWriteOf(reader uint64, state *cluster.State) *order.Place {
	for _, x := range tx.order {
		if x.table && x.def.Source.Number == reader && x.changes() {
			return &x.place
		}
	}
	for i := range tx.imported {
		o := &tx.imported[i]
		if def, ok := state.SpaceByID(o.Space); ok && def.Source.Number == reader && o.Place.Write != 0 {
			return &o.Place
		}
	}
	return nil
}
