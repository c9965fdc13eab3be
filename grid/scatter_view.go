package grid

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// scatterLook is the number of entries between two checks of a part's context.
const scatterLook = 512

// scatterSource is the source of a part of a read-only scatter. A snapshot cannot change, so there is no
// read set to validate, and no limit on its size.
type scatterSource struct {
	tx   Tx
	run  handlerRun
	view partView
}

func newScatterSource(ctx context.Context, call *cluster.Invocation, snapshot *scatter.Snapshot) *scatterSource {
	s := &scatterSource{view: partView{snapshot: snapshot}}
	s.tx = Tx{ctx: ctx, source: s}
	s.run.attach(&s.tx, call)
	return s
}

func (s *scatterSource) fetch(x *txEntry, _ bool) error {
	e, code := s.view.Get(x.key.space, x.entry.Key)
	return s.tx.fetched(x, &e, code)
}

func (s *scatterSource) search(def *space.Definition, q txQuery, one bool) ([]Entry, error) {
	return s.view.query(s.tx.ctx, def, q.template, q.condition, one)
}

// commit applies nothing. It fails if a read has failed, or if there are writes.
func (s *scatterSource) commit(writes bool) error {
	if err := cmp.Or(s.view.refused, s.tx.broken); err != nil || !writes || !s.tx.wrote() {
		return err
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: s.run.scope.Task.String() + " writes in a scatter that only reads", Hint: "nothing was written; declare the scatter with Writes: true",
	}
}

func (s *scatterSource) definition(name string) (*space.Definition, error) {
	return definitionIn(&s.view, name)
}

func (s *scatterSource) level() space.Level { return space.LevelFirst }

func (s *scatterSource) locate(def *space.Definition, key []byte) (space.PartitionID, error) {
	p := def.PartitionOf(key, s.view.Partitions())
	if p != s.run.call.Partition {
		return p, s.run.foreignKey(def, key)
	}
	return p, nil
}

func (s *scatterSource) checkLimits() error { return nil }

func (s *scatterSource) forPort() bool { return false }

func (s *scatterSource) keptLease(*txEntry) time.Duration { return Forever }

func (s *scatterSource) storedElements(*txEntry) (txqueue.Elements, error) {
	return txqueue.Elements{}, &space.Error{Code: space.CodeInvalid, Detail: "a scatter cannot read the elements of a structure", Hint: "read them in the caller"}
}

func (s *scatterSource) jobs() (jobSource, error) { return nil, errNoJobs }

func (s *scatterSource) checkMessage(*pubsub.Message) error { return errScatterPublishes }

func (s *scatterSource) asGrid() *gridSource { return nil }

// partView is the snapshot of a partition as a cluster.View.
type partView struct {
	snapshot *scatter.Snapshot
	// refused is why a read has failed. The part then fails even if its handler goes on, because its
	// result would lack entries.
	refused error
}

func (v *partView) Partitions() int { return v.snapshot.Partitions() }

func (v *partView) Definition(name string) *space.Definition { return v.snapshot.Definition(name) }

func (v *partView) Get(id space.ID, key []byte) (space.Entry, space.Code) {
	e, code := v.snapshot.Get(id, key)
	if code != space.OK && code != space.CodeNotFound {
		v.refuse(code, fmt.Sprintf("key %.128q", key))
	}
	return e, code
}

// query returns the matches in the snapshot, or only the first if one is set.
func (v *partView) query(ctx context.Context, def *space.Definition, template, condition []byte, one bool) (found []Entry, err error) {
	if len(template)+len(condition) == 0 && !one {
		found = make([]Entry, 0, v.snapshot.Count(def.ID))
	}
	err = v.scan(ctx, def, template, condition, func(e space.Entry) bool {
		found = append(found, entryOf(e))
		return !one
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// scan calls each for the matches in the snapshot, until that returns false.
func (v *partView) scan(ctx context.Context, def *space.Definition, template, condition []byte, each func(space.Entry) bool) error {
	filter, err := space.NewFilter(template, condition)
	if err != nil {
		return err
	}
	seen := 0
	code := v.snapshot.Scan(def.ID, func(e space.Entry) bool {
		if seen++; seen%scatterLook == 0 && ctx.Err() != nil {
			v.refused = partError(ctx)
			return false
		}
		return !filter.Matches(e.Kind, e.Value) || each(e)
	})
	if code != space.OK {
		v.refuse(code, fmt.Sprintf("space %q", def.Name))
	}
	return v.refused
}

func (v *partView) refuse(code space.Code, what string) {
	refusal := &space.Error{Code: code, Detail: "a scatter cannot read " + what}
	if code == space.CodeArchived {
		refusal.Detail += ": entries may be outside memory"
		refusal.Hint = "use Aggregate or a query, which read the archive"
	}
	v.refused = refusal
}
