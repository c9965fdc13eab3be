package resp

import (
	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// A private partition costs more to build than a small transaction takes to run, so overlays are pooled. The partition
// is cleared lazily: it keeps the entries of earlier transactions, and an overlay overwrites or removes each when it first
// uses the key. It never reads a key that it has not used.

const (
	// pooledLogBytes is the size of its changelog at which a private partition is discarded. That also bounds its entries.
	pooledLogBytes = 128 << 10
	// pooledCopies is the number of keys or results beyond which an overlay is discarded.
	pooledCopies = 64
)

// overlayMemory is what an overlay keeps from one transaction to the next.
type overlayMemory struct {
	scratch *space.Partition
	// stateVersion is a version of the cluster state that is not newer than the definitions in scratch.
	stateVersion uint64
	// trimmed says that the changelog no longer tells the size of scratch.
	trimmed bool

	defs    map[space.ID]*space.Definition
	copies  map[entryKey]*entryCopy
	order   []*entryCopy // in order of first access, until finish
	spare   []*entryCopy // zeroed, for the next accesses
	results []opOutcome
	writer  Writer // of the replies
	// op and result are the arguments of the private partition, which would otherwise be allocated for each operation.
	op     [1]space.Op
	result [1]space.Result
}

// acquireOverlay returns an overlay without changes. The caller must release it.
func (cs *connState) acquireOverlay(tx *grid.Tx) *txnOverlay {
	ov, ok := cs.commands.overlays.Get().(*txnOverlay)
	if !ok {
		ov = &txnOverlay{overlayMemory: overlayMemory{defs: map[space.ID]*space.Definition{}, copies: map[entryKey]*entryCopy{}}}
	}
	if version := engine.Router(cs.commands.grid).State().Version; ov.scratch == nil || ov.stateVersion != version {
		// Only the resulting entries are sent to the grid, so the grid's level does not matter.
		level := space.LevelCommand(space.NewestLevel)
		ov.scratch, ov.stateVersion, ov.trimmed = space.New(0, space.History{1}), version, false
		ov.scratch.Apply(overlayClock, &level)
	}
	ov.cs, ov.tx = cs, tx
	return ov
}

// release returns the overlay to the pool, unless it is large. The values that it has returned stay valid.
func (ov *txnOverlay) release() {
	if len(ov.order) > pooledCopies || cap(ov.results) > pooledCopies {
		return
	}
	if ov.trimmed || ov.scratch.Changelog().Bytes() > pooledLogBytes {
		ov.scratch = nil
	}
	for _, c := range ov.order {
		*c = entryCopy{}
	}
	ov.spare, ov.order = append(ov.spare, ov.order...), ov.order[:0]
	clear(ov.defs)
	clear(ov.copies)
	ov.Reset()
	protocol.Reuse(&ov.writer, nil)
	ov.op[0], ov.result[0] = space.Op{}, space.Result{}
	pool := &ov.cs.commands.overlays
	*ov = txnOverlay{overlayMemory: ov.overlayMemory}
	pool.Put(ov)
}

// removeLeftover removes the entry that an earlier transaction may have left under a key.
func (ov *txnOverlay) removeLeftover(id space.ID, key []byte) {
	if _, code := ov.scratch.Get(id, key); code == space.OK {
		ov.apply(space.Op{Code: space.OpTake, Space: id, Key: key})
	}
}
