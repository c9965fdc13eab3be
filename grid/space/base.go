package space

// baseFallback is how far a history begins above its origin if the base that it was given is not
// above the origin, as with a clock that was set back.
const baseFallback Seq = 1 << 32

// Base is where the seqs of a history begin if it skips some. The history before may have gone on
// beyond what the stores kept, and clients may hold its versions and tokens, so a history that
// follows a loss begins above all of them. The zero Base means that nothing was skipped.
//
// Deprecated: It is internal to the grid.
type Base struct {
	Seq   Seq  // the first change is Seq+1, and the first leader's epoch is at least Seq
	Clock Time // the partition's clock when the history began
}

// Base returns where the history began. It never changes, and any goroutine may call it.
func (p *Partition) Base() Base { return p.base }

// skipTo moves the start of a history that has no change yet. 0 leaves it at its origin.
func (p *Partition) skipTo(seq Seq) {
	if seq == 0 {
		return
	}
	if seq <= p.origin.Seq {
		seq = p.origin.Seq + baseFallback
	}
	p.base = Base{Seq: seq, Clock: p.clock}
	p.seq, p.floor = seq, seq
}
