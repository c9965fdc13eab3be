package assembly

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/judge"
	"github.com/spacegrid/spacegrid/grid/internal/readers"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// operateVerdict passes a request to the judge.Host of its reader's sink.
func (s *sinks) operateVerdict(ctx context.Context, request []byte) ([]byte, error) {
	var q judge.Request
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, rpc.Malformed(err)
	}
	node := s.node.Load()
	if node == nil || s.order.leaders == nil {
		return nil, judge.ErrNotHost
	}
	if hosts, _ := s.order.leaders.Hosting(); !hosts && q.Do == judge.DoAsk {
		return nil, judge.ErrNotHost
	}
	all := node.Router().State().Readers
	if at := slices.IndexFunc(all, func(r cluster.Reader) bool { return r.Number == q.Reader }); at >= 0 {
		for _, x := range *s.fed.Load() {
			if x.def.ID == all[at].Sink && x.ordered {
				return x.verdicts.Answer(ctx, &q)
			}
		}
	}
	return nil, fmt.Errorf("%w: the sink of reader %d is not being fed", cluster.ErrUnavailable, q.Reader)
}

// waitCauses is readers.Config.Waits.
func (s *sinks) waitCauses(r *cluster.Reader) map[judge.Cause]uint64 {
	for _, x := range *s.fed.Load() {
		if x.def.ID == r.Sink {
			return x.verdicts.Causes()
		}
	}
	return nil
}

// judgingSink implements judge.Sink.
type judgingSink struct {
	sinks *sinks
	def   cluster.Sink
	sink  *openSink
	pump  *datapump.Pump
}

func (j *judgingSink) CatchUp(ctx context.Context) error {
	err := friend.Of[*datapump.Pump]().Barrier(ctx, j.pump)
	if errors.Is(err, datapump.ErrRemoved) || errors.Is(err, datapump.ErrClosed) {
		return judge.ErrNotHost
	}
	return err
}

func (j *judgingSink) WriteFence(ctx context.Context) (judge.Fence, error) {
	return readers.WriteVerdictFence(ctx, j.sinks.node.Load().Router(), j.def.ID)
}

func (j *judgingSink) Judge(ctx context.Context, fn func(source.JudgeSession) error) error {
	sink, err := j.sink.writable(ctx)
	if err != nil {
		return err
	}
	asked, ok := friend.As[source.Judge](sink)
	if !ok {
		return fmt.Errorf("grid: sink %s cannot ask its database for a verdict (remove its filter)", j.def.Name)
	}
	return asked.Judge(ctx, fn)
}
