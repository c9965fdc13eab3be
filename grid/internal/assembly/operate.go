package assembly

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/judge"
	"github.com/spacegrid/spacegrid/grid/internal/readers"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/changescan"
)

// What one may ask of the sinks of a member.
const (
	DoFlush   = "flush"
	DoResync  = "resync"
	DoDead    = "dead"
	DoReplay  = "replay"
	DoDrop    = "drop"
	DoDurable = "durable"
	DoCopy    = "copy"
	// DoBackup asks for the metadata of a backup, and DoBackedUp reports that one is complete.
	DoBackup   = "backup"
	DoBackedUp = "backed-up"
)

const (
	// maxLetters bounds the dead letters of one answer.
	maxLetters = 1000
	// lettersBytes ends an answer early: each may have a value of a megabyte, which is
	// a third longer as text, and all of them go into one frame.
	lettersBytes = 4 << 20
	// lettersPage is how many a sink is asked for at a time, so that few are read which
	// the answer has no room for.
	lettersPage = 16
)

// SinkRequest is what one asks, as it travels.
type SinkRequest struct {
	Do    string       `json:"do"`
	Sink  string       `json:"sink,omitempty"`
	ID    DeadLetterID `json:"id,omitzero"`
	Limit int          `json:"limit,omitempty"`
	// Anyone may answer, not only who leads the partition of ID.
	Anyone bool `json:"anyone,omitempty"`
	// Version of the control state that the one who asks knows: the sinks meant are those
	// of it, or of a later one.
	Version uint64 `json:"version,omitempty"`
	// Dir is where a copy of the store goes.
	Dir string `json:"dir,omitempty"`
	// Overwrite lets a resync undo what SQL writes to shared tables.
	Overwrite bool `json:"overwrite,omitempty"`
}

// Operate implements cluster.Sinks.
func (s *sinks) Operate(ctx context.Context, request []byte) ([]byte, error) {
	var r SinkRequest
	if err := json.Unmarshal(request, &r); err != nil {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "a request about sinks does not read: " + err.Error()}
	}
	switch r.Do {
	case DoDurable:
		return s.durable(ctx, r.ID, r.Version)
	case access.Do: // which the guard of a closed grid answers
		return nil, access.ErrOpen
	case readers.DoAwait, readers.DoCheck, readers.DoStatus, readers.DoVerify, readers.DoIDs, readers.DoDiscardIDs, readers.DoWatermarks, readers.DoZeroField,
		source.DoResume, source.DoReload, source.DoPrune, source.DoTrace:
		return s.operateReaders(ctx, request)
	case judge.DoAsk, judge.DoEnd:
		return s.operateVerdict(ctx, request)
	case changescan.Do:
		return s.searchChanges(ctx, request)
	case schedule.DoAdd, schedule.DoRemove, schedule.DoPause, schedule.DoResume, schedule.DoNow, schedule.DoStatus, schedule.DoCheck, schedule.DoPending,
		schedule.DoSwitch, schedule.DoUnseal, schedule.DoRejoin, schedule.DoMember:
		return s.operateBackups(ctx, request)
	case DoCopy:
		return nil, s.copyStore(ctx, r.Dir)
	case DoBackup:
		return s.backupAccount(ctx)
	case DoBackedUp:
		if s.record == nil {
			return nil, nil
		}
		return nil, s.noteCopy()
	case DoResync:
		if err := s.refuseOverwrite(&r); err != nil {
			return nil, err
		}
		if err := s.release(ctx, r.Sink); err != nil {
			return nil, err
		}
	}
	pump, err := s.pumpOf(r.Sink)
	if err != nil {
		return nil, err
	}
	switch r.Do {
	case DoFlush, DoResync:
		if r.Sink != StoreSinkName && !s.knows(r.Version) {
			return nil, fmt.Errorf("%w: the sink is about to be fed as it was defined last", cluster.ErrUnavailable)
		}
		return s.operateWhole(ctx, pump, r.Do)
	}
	if !r.Anyone && !s.leads(r.ID.Partition) {
		return nil, &cluster.NotLeaderError{}
	}
	id := datapump.LetterID{Partition: r.ID.Partition, Seq: r.ID.Seq}
	switch r.Do {
	case DoDead:
		return s.letters(ctx, pump, id, r.Limit)
	case DoReplay:
		return nil, refusal(pump.Replay(ctx, id))
	case DoDrop:
		return nil, refusal(pump.Drop(ctx, id))
	}
	return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("sinks cannot %q", r.Do)}
}

// knows reports whether the pumps are of a version of the control state, or of a later
// one. A member that leads nothing has nothing to do with it.
func (s *sinks) knows(version uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.version >= version || len(s.mu.led) == 0
}

// operateWhole does something with all partitions of a pump and answers with them.
func (s *sinks) operateWhole(ctx context.Context, pump *datapump.Pump, do string) ([]byte, error) {
	st := pump.Status()
	ids := make([]space.PartitionID, 0, len(st.Partitions))
	for i := range st.Partitions {
		ids = append(ids, st.Partitions[i].Partition)
	}
	err := error(nil)
	if do == DoFlush {
		err = s.flush(ctx, pump)
	} else if len(ids) > 0 {
		err = pump.Resync(ids...)
	}
	if err != nil {
		return nil, refusal(err)
	}
	return json.Marshal(ids)
}

// refusal makes an error one that crosses a connection with what it says.
func refusal(err error) error {
	var refused *datapump.RefusedError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, datapump.ErrNoLetter):
		return &space.Error{Code: space.CodeNotFound, Detail: err.Error()}
	case errors.As(err, &refused), errors.Is(err, datapump.ErrParked), errors.Is(err, datapump.ErrMissed):
		return &space.Error{Code: space.CodeConflict, Detail: err.Error()}
	case errors.Is(err, datapump.ErrRemoved), errors.Is(err, datapump.ErrClosed):
		return fmt.Errorf("%w: %w", cluster.ErrUnavailable, err) // another member leads now
	case errors.Is(err, datapump.ErrNoDeadLetters), errors.Is(err, datapump.ErrNoResync):
		return &space.Error{Code: space.CodeInvalid, Detail: err.Error()}
	}
	return err
}

// letters answers with the letters after one: at least one if there are any, and fewer
// than limit if they are large.
func (s *sinks) letters(ctx context.Context, pump *datapump.Pump, after datapump.LetterID, limit int) ([]byte, error) {
	limit = min(max(1, limit), maxLetters)
	out, size := []DeadLetter{}, 0
	for len(out) < limit && size < lettersBytes {
		page, err := pump.Letters(ctx, after, min(limit-len(out), lettersPage))
		if err != nil {
			return nil, refusal(err)
		}
		if len(page) == 0 {
			break
		}
		s.learnSpaces(ctx, page)
		for i := 0; i < len(page) && size < lettersBytes; i++ {
			l := &page[i]
			c, _, err := space.DecodeChange(l.Change)
			if err != nil {
				return nil, fmt.Errorf("grid: dead letter %d of partition %d: %w", l.Seq, l.Partition, err)
			}
			out = append(out, DeadLetter{
				DeadLetterID: DeadLetterID{l.Partition, l.Seq}, Parked: l.Parked, Reason: l.Reason, Space: s.spaceName(l.Space),
				Key: l.Key, Op: c.Op.String(), Value: c.Value, At: l.At,
			})
			size += len(l.Reason) + len(l.Key) + len(c.Value)
		}
		after = page[len(page)-1].ID()
	}
	return json.Marshal(out)
}

// learnSpaces catches up with the control group if a letter is of a space that is too new to be known
// here: another member may have written it.
func (s *sinks) learnSpaces(ctx context.Context, letters []datapump.Letter) {
	node := s.node.Load()
	if node == nil {
		return
	}
	known := node.Router().State().LastSpace
	for i := range letters {
		if letters[i].Space > known {
			_ = node.Refresh(ctx) // failing that the space is told by its number
			return
		}
	}
}

// durable waits for a change of a partition that this member leads, and answers
// with null, or with the sink that has refused it.
func (s *sinks) durable(ctx context.Context, id DeadLetterID, version uint64) ([]byte, error) {
	node := s.node.Load()
	if node == nil {
		return nil, cluster.ErrUnavailable
	}
	if err := node.AwaitDurable(ctx, id.Partition, id.Seq, version); err != nil {
		return nil, err
	}
	for _, def := range node.Router().State().Sinks {
		if !def.Required || def.Kind == "" || s.ignores(&def, id) {
			continue
		}
		fed := *s.fed.Load()
		at := slices.IndexFunc(fed, func(p *sinkPump) bool { return p.def.ID == def.ID })
		if at < 0 {
			return nil, fmt.Errorf("%w: the sink %q is about to be fed", cluster.ErrUnavailable, def.Name)
		}
		err := fed[at].pump.WaitDurable(ctx, id.Partition, id.Seq)
		var dead *datapump.DeadLetteredError
		switch {
		case errors.As(err, &dead):
			return json.Marshal(RefusedVersion{Sink: dead.Sink, ID: id, Reason: dead.Letter.Reason})
		case errors.Is(err, datapump.ErrNoDeadLetters):
		case errors.Is(err, datapump.ErrRemoved), errors.Is(err, datapump.ErrClosed):
			return nil, fmt.Errorf("%w: %w", cluster.ErrUnavailable, err)
		case err != nil:
			return nil, err
		}
	}
	return []byte("null"), nil
}

// DeadLetterID names a dead letter of a sink.
type DeadLetterID struct {
	Partition space.PartitionID `json:"partition"`
	Seq       space.Seq         `json:"seq"`
}

// DeadLetter is a change that a sink has refused for good, or that waits for one.
type DeadLetter struct {
	DeadLetterID
	Parked bool      `json:"parked"` // it waits for another
	Reason string    `json:"reason"`
	Space  string    `json:"space"`
	Key    []byte    `json:"key"`
	Op     string    `json:"op"`
	Value  []byte    `json:"value,omitempty"` // after the change, as entries have it
	At     time.Time `json:"at"`              // when it was refused
}

// RefusedVersion says that a sink has a change among its dead letters.
type RefusedVersion struct {
	Sink   string       `json:"sink"`
	ID     DeadLetterID `json:"id"`
	Reason string       `json:"reason"`
}

// Err returns the refusal as a *datapump.DeadLetteredError.
func (r *RefusedVersion) Err() error {
	return &datapump.DeadLetteredError{Sink: r.Sink, Letter: datapump.Letter{
		Partition: r.ID.Partition, DeadLetter: datapump.DeadLetter{Seq: r.ID.Seq, Reason: r.Reason},
	}}
}
