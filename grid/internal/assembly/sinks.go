package assembly

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/backups"
	"github.com/spacegrid/spacegrid/grid/internal/judge"
	"github.com/spacegrid/spacegrid/grid/internal/readers"
	"github.com/spacegrid/spacegrid/grid/space"
)

// sinks feeds the external sinks of the grid from the partitions that this member
// leads: one pump for each sink.
type sinks struct {
	kinds   map[string]SinkKind
	order   commitOrder
	alarms  datapump.AlarmLimits
	log     *slog.Logger
	record  *record // the embedded store, for status; may be nil
	node    atomic.Pointer[cluster.Node]
	readers atomic.Pointer[readers.Manager] // nil until the member is open
	backups atomic.Pointer[backups.Manager] // likewise
	copied  atomic.Pointer[time.Time]       // when the store was last copied
	// fed are the pumps, for those who come by after every command. The slice is
	// replaced, never changed.
	fed atomic.Pointer[[]*sinkPump]
	// hosted has an *openSink for the space.SinkID of each sink that this member hosts.
	hosted sync.Map

	mu struct {
		sync.Mutex
		version uint64 // of the control state that the pumps are of
		led     map[space.PartitionID]cluster.StoreSource
		closed  bool
	}
	closing sync.WaitGroup // pumps that are no longer wanted
}

var _ cluster.Sinks = (*sinks)(nil)

// sinkPump is one external sink on this member.
type sinkPump struct {
	def  cluster.Sink
	sink *openSink
	pump *datapump.Pump
	// verdicts is idle unless the sink is a reader's, and this member its host.
	verdicts *judge.Host
	// ordered says that the pump feeds the sink in commit order. A higher level changes that.
	ordered bool
	// pending says that the sink was waiting after a restore. Its release brings a new pump, which does not back off.
	pending bool
}

func newSinks(c *Config, r *record) *sinks {
	s := &sinks{kinds: c.Sinks, alarms: c.Alarms, log: c.Logger, record: r}
	s.fed.Store(&[]*sinkPump{})
	s.mu.led = map[space.PartitionID]cluster.StoreSource{}
	return s
}

// close stops all pumps and waits for them.
func (s *sinks) close() error {
	s.mu.Lock()
	s.mu.closed = true
	pumps := *s.fed.Load()
	s.fed.Store(&[]*sinkPump{})
	s.mu.Unlock()
	var failed error
	for _, p := range pumps {
		failed = errors.Join(failed, p.close())
	}
	s.closing.Wait()
	return failed
}

func (p *sinkPump) close() error {
	p.verdicts.Close()
	return errors.Join(p.pump.Close(), p.sink.close())
}

// Define implements cluster.Sinks.
func (s *sinks) Define(version uint64, defs []cluster.Sink) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed || version < s.mu.version {
		return
	}
	s.mu.version = version
	old := *s.fed.Load()
	var fed []*sinkPump
	changed := false
	for _, def := range defs {
		if def.Kind == "" {
			continue
		}
		at := slices.IndexFunc(old, func(p *sinkPump) bool {
			return p.def.ID == def.ID && p.ordered == s.Ordered(def) && (!p.pending || s.pending(def.ID))
		})
		if at >= 0 && old[at].def == def {
			fed = append(fed, old[at])
			continue
		}
		changed = true
		if at >= 0 && old[at].def.Config == def.Config {
			fed = append(fed, old[at].with(def))
			continue
		}
		p, err := s.open(def)
		if err != nil {
			s.log.Error("grid: a sink cannot be fed", "sink", def.Name, "err", err)
			continue
		}
		fed = append(fed, p)
	}
	if !changed && len(fed) == len(old) {
		return
	}
	s.fed.Store(&fed)
	for _, p := range old {
		if !slices.ContainsFunc(fed, func(q *sinkPump) bool { return q.pump == p.pump }) {
			s.closing.Go(func() {
				if err := p.close(); err != nil {
					s.log.Warn("grid: a sink did not close well", "sink", p.def.Name, "err", err)
				}
			})
		}
	}
}

// with returns the same pump under another definition that differs in whether it
// is required or paused.
func (p *sinkPump) with(def cluster.Sink) *sinkPump {
	if def.Paused {
		pauseSoon(p.pump)
	} else {
		p.pump.Resume()
	}
	return &sinkPump{def: def, sink: p.sink, pump: p.pump, verdicts: p.verdicts, ordered: p.ordered, pending: p.pending}
}

// pauseSoon pauses a pump without waiting for the call that is under way.
func pauseSoon(p *datapump.Pump) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = p.Pause(ctx) // it is paused, whatever ctx says
}

// open starts the pump of a sink and gives it the partitions that are led.
func (s *sinks) open(def cluster.Sink) (*sinkPump, error) {
	var pump *datapump.Pump // it opens the sink when it first has something for it
	sink, cfg := s.pumpConfig(def, func() { pump.Refence() })
	sink.released = func() error { return s.checkReleased(def.ID) }
	sink.fence = func(ctx context.Context, opened datapump.Sink, f datapump.Fence) (datapump.Standing, error) {
		return s.fence(ctx, def.ID, opened, f)
	}
	var err error
	if pump, err = datapump.Open(cfg); err != nil {
		return nil, err
	}
	if def.Paused {
		pauseSoon(pump)
	}
	for p, src := range s.mu.led {
		if err := pump.Add(p, s.feedFor(src, &def)); err != nil {
			return nil, errors.Join(err, pump.Close())
		}
	}
	verdicts := judge.NewHost(&judgingSink{s, def, sink, pump}, s.log.With("sink", def.Name))
	return &sinkPump{def: def, sink: sink, pump: pump, verdicts: verdicts, ordered: cfg.Ordering != nil, pending: s.pending(def.ID)}, nil
}

// pumpConfig returns a sink that is not open yet, and the settings of a pump for it.
func (s *sinks) pumpConfig(def cluster.Sink, refence func()) (*openSink, datapump.Config) {
	kind, known := s.kinds[def.Kind]
	sink, ordering := &openSink{elements: kind.Elements, sealed: s.checkUnsealed}, s.ordering(def)
	sink.open = func(ctx context.Context) (datapump.Sink, error) {
		node := s.node.Load()
		switch {
		case !known:
			return nil, fmt.Errorf("grid: this member's program does not know sinks of kind %q (start it with one that does, or remove the sink)", def.Kind)
		case node == nil:
			return nil, cluster.ErrUnavailable
		case kind.Hosted:
			return openHostClient(node, def, refence)
		}
		settings := s.settings(node, def)
		settings.Refence, settings.Ordered, settings.ReaderConfig = refence, ordering != nil, readerConfig(node, def.ID)
		var err error
		if sink.writeBack, err = writeBackOf(node.Router().State(), def.ID); err != nil {
			return nil, err
		}
		return kind.Open(ctx, settings)
	}
	cfg := datapump.Config{
		Name: def.Name, Sink: sink, EveryChange: kind.EveryChange || kind.Hosted, Logger: s.log, Alarms: s.alarms,
		Wants: s.notReaderState, Keeps: sink.keeps, Owns: s.owns(&def), Ordering: ordering,
		HeldBack: func() bool { return holdsBack(s.node.Load(), def.Name) },
	}
	if ordering != nil {
		cfg.Linger, ordering.Prompt = orderedLinger, sink.sharesRows
	}
	if kind.Hosted {
		cfg.Wants = s.notSystemSpace
	}
	if def.Spaces != "" {
		cfg.Wants = func(id space.ID) (bool, error) {
			name, err := s.knownSpace(id)
			if errors.Is(err, datapump.ErrDroppedSpace) {
				return false, nil
			}
			return err == nil && def.Takes(name), err
		}
	}
	return sink, cfg
}

// settings returns what a kind is told about a sink, without the callbacks that depend on its pump or
// its host.
func (s *sinks) settings(node *cluster.Node, def cluster.Sink) SinkSettings {
	settings := SinkSettings{
		Name: def.Name, Config: def.Config, Member: node.Name(), Partitions: len(node.Router().State().Table),
		Logger: s.log.With("sink", def.Name), SpaceName: s.knownSpace, Definition: s.definition,
		Watermark: func(ctx context.Context, p space.PartitionID) (space.Seq, error) {
			return node.Watermark(ctx, p, def.ID)
		},
	}
	if def.Spaces != "" {
		settings.Spaces = strings.Split(def.Spaces, ",")
	}
	return settings
}

// spaceName returns the name of a space, or its number if it is gone.
func (s *sinks) spaceName(id space.ID) string {
	if name, err := s.knownSpace(id); err == nil {
		return name
	}
	return "#" + strconv.FormatUint(uint64(id), 10)
}

func (s *sinks) definition(id space.ID) *space.Definition {
	node := s.node.Load()
	if node == nil {
		return nil
	}
	def, _ := node.Router().State().SpaceByID(id)
	return def
}

// knownSpace returns the name of a space that is there. Numbers are given out in
// order, so that one that is missing tells whether it was dropped or is new. A sink
// may be at changes of either: from before the drop, or of a leader that learned of
// the space earlier than this member.
func (s *sinks) knownSpace(id space.ID) (string, error) {
	node := s.node.Load()
	if node == nil {
		return "", datapump.ErrUnknownSpace
	}
	state := node.Router().State()
	def, ok := state.SpaceByID(id)
	switch {
	case ok:
		return def.Name, nil
	case id <= state.LastSpace:
		return "", datapump.ErrDroppedSpace
	}
	return "", datapump.ErrUnknownSpace
}

// Lead implements cluster.Sinks.
func (s *sinks) Lead(p space.PartitionID, src cluster.StoreSource) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.led[p] = src
	for _, x := range *s.fed.Load() {
		if err := x.pump.Add(p, s.feedFor(src, &x.def)); err != nil {
			s.log.Error("grid: a sink does not take a partition", "sink", x.def.Name, "partition", p, "err", err)
		}
	}
}

// Unlead implements cluster.Sinks.
func (s *sinks) Unlead(p space.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.led, p)
	for _, x := range *s.fed.Load() {
		x.pump.Remove(p)
	}
}

func (s *sinks) leads(p space.PartitionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, led := s.mu.led[p]
	return led
}

// Notify implements cluster.Sinks.
func (s *sinks) Notify(p space.PartitionID) {
	for _, x := range *s.fed.Load() {
		x.pump.Notify(p)
	}
}

// Watermarks implements cluster.Sinks.
func (s *sinks) Watermarks() map[space.SinkID]map[space.PartitionID]space.Seq {
	fed := *s.fed.Load()
	if len(fed) == 0 {
		return nil
	}
	all := make(map[space.SinkID]map[space.PartitionID]space.Seq, len(fed))
	for _, x := range fed {
		marks := map[space.PartitionID]space.Seq{}
		for _, w := range x.pump.Watermarks() {
			marks[w.Partition] = w.Seq
		}
		all[x.def.ID] = marks
	}
	return all
}

// pumpOf returns the pump of a sink; of the embedded store too.
func (s *sinks) pumpOf(name string) (*datapump.Pump, error) {
	if name == StoreSinkName && s.record != nil {
		return s.record.pump, nil
	}
	for _, x := range *s.fed.Load() {
		if x.def.Name == name {
			return x.pump, nil
		}
	}
	if node := s.node.Load(); node != nil {
		if slices.ContainsFunc(node.Router().State().Sinks, func(x cluster.Sink) bool { return x.Name == name }) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if len(s.mu.led) == 0 {
				return nil, &cluster.NotLeaderError{} // nothing to do with it here
			}
			return nil, fmt.Errorf("%w: the sink is about to be fed", cluster.ErrUnavailable)
		}
	}
	return nil, &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("there is no sink %q", name), Hint: "spacegrid sink list shows those there are"}
}
