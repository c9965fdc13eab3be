//go:build proof

package limits

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// fillTime is the least time in which four members are given their data. A split takes a part of it.
const fillTime = 90 * time.Second

// Four members of a new grid take 1.2 times the data at which one refuses writes, without an operator or a refused
// write. They still have it after a cold start, which must not put it all on one member.
func TestFourMembersHoldMoreThanOne(t *testing.T) {
	// Three members that each hold everything also have the buffers of replication.
	few := start(t, 3, -1)
	held, _ := few.fill(few.redis, maxMemory()/valueBytes, valueBytes, set(valueBytes))
	few.KillAll()

	s := start(t, 4, -1)
	if groups := len(s.scale().Groups); groups != 1 {
		t.Fatalf("they begin with %d groups", groups)
	}
	const steps = 100
	var all []int
	total, began := len(held)*12/10, time.Now()
	for step := range steps {
		time.Sleep(time.Until(began.Add(fillTime * time.Duration(step) / steps)))
		for len(all) < total*(step+1)/steps {
			i := len(all)
			if err := s.do(s.redis, set(valueBytes)(i)...).Err(); err != nil {
				t.Fatalf("write %d of %d, after %v: %v; %+v", i, total, time.Since(began), err, s.scale())
			}
			all = append(all, i)
		}
	}
	s.await("the data is spread", func(context.Context) error {
		if status := s.scale(); !status.Settled || len(status.Groups) != 4 {
			return fmt.Errorf("%+v", status)
		}
		return nil
	})
	s.verify(all, nil, valueBytes)
	t.Logf("one member holds %d MiB, and four took %d MiB in %v; peak %d MiB",
		len(held)*valueBytes/mib, total*valueBytes/mib, time.Since(began).Round(time.Second), s.checkPeak())

	s.must(s.StopAll())
	for _, m := range s.All() {
		s.must(m.RemoveLogs())
	}
	labtest.StartWhole(t, s.Lab)
	s.verify(all, nil, valueBytes)
	t.Logf("after a cold start: peak %d MiB", s.checkPeak())
}

func (s *stage) scale() (status scale.Status) {
	s.t.Helper()
	s.await("the status", func(ctx context.Context) error { return s.Member(0).Ask(ctx, "scale", &status) })
	return status
}
