package producer

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// reasonInterrupted is the reason of the next letter while a replay takes several commits. Without a
// letter at fault, those that remain after a failure could never be settled.
const reasonInterrupted = "a replay was interrupted before this change (replay it to continue)"

var errResyncing = errors.New("producer: the partition is being sent as a snapshot, which replaces its dead letters (nothing was done; list them again afterwards)")

// List implements datapump.DeadLetters.
func (s *Sink) List(ctx context.Context, after datapump.LetterID, limit int) ([]datapump.Letter, error) {
	if err := s.acquire(ctx); err != nil {
		return nil, err
	}
	defer s.unlock()
	var page []datapump.Letter
	for _, id := range slices.Sorted(maps.Keys(s.state.partitions)) {
		p, from := s.state.partitions[id], 0
		if id == after.Partition {
			from, _ = p.findLetter(after.Seq + 1)
		}
		for i := from; id >= after.Partition && i < len(p.letters) && len(page) < limit; i++ {
			page = append(page, datapump.Letter{Partition: id, DeadLetter: p.letters[i]})
		}
	}
	return page, nil
}

// Replay implements datapump.DeadLetters.
func (s *Sink) Replay(ctx context.Context, id datapump.LetterID) error {
	return s.settle(ctx, id, false)
}

// Drop implements datapump.DeadLetters.
func (s *Sink) Drop(ctx context.Context, id datapump.LetterID) error { return s.settle(ctx, id, true) }

// settle replays or drops a letter. Each change that is refused on the way becomes a letter at fault,
// and the settlement is worked out again without it.
func (s *Sink) settle(ctx context.Context, id datapump.LetterID, drop bool) error {
	if err := s.acquire(ctx); err != nil {
		return err
	}
	defer s.unlock()
	if err := s.poll(); err != nil { // the broker's limits may just have been raised
		return err
	}
	clear(s.rejected)
	p := s.state.partition(id.Partition)
	if p.incomplete || s.resyncs[id.Partition] != nil {
		return errResyncing
	}
	for {
		settlement, err := datapump.Settle(slices.Values(p.letters), id.Seq, drop)
		if err != nil {
			return err
		}
		commits, err := s.planSettlement(id.Partition, &settlement)
		if err == nil {
			err = s.commit(commits...)
		}
		refused, ok := errors.AsType[*datapump.RefusedError](err)
		if !ok {
			return err
		}
		i, _ := p.findLetter(refused.Seq)
		l := p.letters[i]
		l.Parked, l.Reason = false, refused.Err.Error()
		if err := s.commit(commit{updates: map[string][]byte{letterKey(id.Partition, l.Seq): encodeLetter(&l)}}); err != nil {
			return err
		}
		if p.commandEnd(l.Seq) == p.commandEnd(id.Seq) {
			return refused
		}
	}
}

func (s *Sink) planSettlement(id space.PartitionID, settlement *datapump.Settlement) ([]commit, error) {
	p := s.newPlan()
	p.begin(id)
	p.mark.settled++
	sent := map[space.Seq]bool{}
	for i := range settlement.Apply {
		sent[settlement.Apply[i].Seq] = true
	}
	for _, seq := range settlement.Remove {
		if !sent[seq] {
			p.open.updates[letterKey(id, seq)] = nil
		}
	}
	startsCommand := true
	for _, l := range settlement.Apply {
		c, _, err := space.DecodeChange(l.Change)
		if err != nil {
			return nil, err
		}
		if p.lacksRoom(&c, startsCommand) {
			l.Parked, l.Reason = false, reasonInterrupted
			p.open.updates[letterKey(id, l.Seq)] = encodeLetter(&l)
			p.seal()
		}
		// A space that is unknown by now has been dropped, and consumers have had its reset.
		if err := p.addChange(&c); err != nil && !errors.Is(err, datapump.ErrNewSpace) {
			return nil, err
		}
		p.open.updates[letterKey(id, l.Seq)], startsCommand = nil, c.More == 0
	}
	p.end()
	return p.commits(), nil
}

// commandEnd returns the seq of the last letter of the command that the letter at seq belongs to.
func (p *partition) commandEnd(seq space.Seq) space.Seq {
	i, _ := p.findLetter(seq)
	for _, l := range p.letters[i:] {
		if c, _, _ := space.DecodeChange(l.Change); c.More == 0 { // it decoded when it was loaded
			return l.Seq
		}
	}
	return seq
}
