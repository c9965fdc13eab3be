package workload

import (
	"math/rand/v2"

	"github.com/spacegrid/spacegrid/grid/space"
)

// hotCallKinds are the requests of [Atomicity.HotCalls]. An order key falls into any partition, so with several groups
// most sales span two. The few other requests read what the calls have half done, and compete for their locks.
func hotCallKinds() []requestKind {
	const level = space.LevelSnapshots
	across, guarded := listProgram{Across: true}, listProgram{Across: true, Guarded: true}
	audit := oneOf(onRecords(drawAudit), drawAudit)
	return []requestKind{
		{name: "call-sale", weight: 4, level: level, hot: true, draw: drawSale, byGo: across.call},
		{name: "call-record-sale", weight: 6, level: level, hot: true, draw: onRecords(drawSale), byGo: across.call},
		{name: "call-record-sale-once", weight: 2, level: level, hot: true, draw: onRecords(drawSale), byGo: across.callTwice},
		{name: "call-sale-on-member", weight: 2, level: space.LevelMethods, hot: true, draw: oneOf(onRecords(drawSale), drawSale), byGo: listProgram{}.call},
		{name: "call-guarded-sale", weight: 1, level: level, hot: true, draw: oneOf(onRecords(drawGuardedSale), drawGuardedSale), byGo: guarded.call},
		{name: "call-read", weight: 1, level: level, hot: true, draw: audit, byGo: across.call},
		{name: "transact-sale", weight: 1, hot: true, draw: oneOf(onRecords(drawSale), drawSale), byGo: listProgram{}.transact},
		{name: finalKind, weight: 2, hot: true, draw: audit, byGo: listProgram{}.transact},
		popKind,
		hotReadKind,
	}
}

// drawGuardedSale draws reads of two hot keys, and then appends to the first and to a new order key.
func drawGuardedSale(r *rand.Rand) []stepDraft {
	first := r.IntN(2)
	return []stepDraft{{tag: first}, {tag: 1 - first}, {tag: first, appends: true}, {order: true, appends: true}}
}
