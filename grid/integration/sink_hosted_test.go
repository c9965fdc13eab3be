package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// hostedJournal is a hosted kind that records who opens it.
type hostedJournal struct {
	*journal

	mu     sync.Mutex
	opened []grid.SinkSettings
}

func (h *hostedJournal) Warnings() []string { return []string{"the topic has grown"} }

func (h *hostedJournal) kind() grid.SinkKind {
	return grid.SinkKind{
		Hosted: true,
		Check: func(_ context.Context, s grid.SinkSettings) error {
			if s.Config == "bad" {
				return errors.New("there is no such topic")
			}
			return nil
		},
		Open: func(_ context.Context, s grid.SinkSettings) (datapump.Sink, error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.opened = append(h.opened, s)
			return h, nil
		},
	}
}

// latest returns the settings of the latest opening, after checking that there were n.
func (h *hostedJournal) latest(t *testing.T, n int) grid.SinkSettings {
	t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.opened) != n || n > 1 && h.opened[n-1].Term <= h.opened[n-2].Term {
		t.Fatalf("the sink was opened as %+v, want %d times with growing terms", h.opened, n)
	}
	return h.opened[n-1]
}

// A hosted sink is open on one member, which the status names. It gets every change once, unfolded,
// also when the host is killed or meets a higher term. Check refuses bad settings beforehand.
func TestAHostedSink(t *testing.T) {
	db := &hostedJournal{journal: newJournal()}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		def := grid.SinkDefinition{Name: "events", Kind: "broker", Required: true, Config: "bad"}
		if err := g.AddSink(ctx, def); err == nil || !strings.Contains(err.Error(), "no such topic") || len(g.Sinks()) != 1 {
			t.Fatalf("bad settings are answered with %v", err)
		}
		def.Config = "good"
		must(t, g.AddSink(ctx, def))
		if err := g.AlterSink(ctx, "events", grid.SinkAlteration{Config: new("bad")}); err == nil {
			t.Fatal("the sink was altered to bad settings")
		}
		lines := openLines(t, g, "lines")
		write := func() {
			for i := range 60 {
				_, err := lines.Write(ctx, line{ID: fmt.Sprint(i % 20), Text: time.Now().String()})
				must(t, err)
			}
			must(t, g.FlushSink(ctx, "events"))
		}
		write()
		first := db.latest(t, 1)
		host := slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return c.Name(i) == string(first.Member) })
		for i := range 3 {
			s := inspectSinks(t, c.Member(i))[0]
			if s.Host != c.Name(host) || s.HostTerm != first.Term || (len(s.Warnings) > 0) != (i == host) {
				t.Errorf("member %d says %+v, and the host is %d", i, s, host)
			}
		}

		c.Kill(host)
		write()
		second := db.latest(t, 2)
		future := second.Term + uint64(time.Hour.Microseconds())
		second.Superseded(future)
		write()
		if third := db.latest(t, 3); third.Term <= future {
			t.Errorf("after term %d the sink is opened with %d", future, third.Term)
		}
		db.once(t)
	}, withSinks(map[string]grid.SinkKind{"broker": db.kind()}), groupstest.PerMember)
}
