package ticketsale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

const (
	presaleTime = 2 * time.Second
	drainTime   = 20 * time.Second // for the waiting buyers, after the last has arrived
	downTime    = 3 * time.Second  // between the kill and the restart
	pauseWindow = 5 * time.Second  // after the kill, in which the write pause is measured
	settleTime  = 20 * time.Second // for the replicas to catch up, and again for the stores
	totalTime   = 85 * time.Second // for everything, with the default burst
	connections = 4                // that the buyers share
	loadBatch   = 2000             // seats that are written at once
	killAfter   = 0.4              // the part of the burst after which the leader is killed
)

// Run runs a sale on member processes that it starts and ends, with their data in a temporary directory. It blocks
// for about 20 seconds with the defaults. A lost or doubled sale is no error: see [Report.OK].
func Run(ctx context.Context, c Config) (_ *Report, err error) {
	burst := time.Duration(c.seconds) * time.Second
	ctx, cancel := context.WithTimeout(ctx, totalTime+max(0, 3*(burst-12*time.Second)))
	defer cancel()

	dir, err := os.MkdirTemp("", "spacegrid-demo-")
	if err != nil {
		return nil, err
	}
	defer func() {
		if c.keep {
			fmt.Fprintf(c.Progress, "the data is in %s\n", dir)
			return
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()

	// The members share the file system of dir, because disks of their own would need root.
	cluster, err := lab.Open(ctx, lab.Config{Folder: dir, Members: c.members, Command: c.MemberCommand, DiskBytes: -1})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cluster.End()) }()
	if c.Prepare != nil {
		c.Prepare(cluster)
	}

	s := newSale(c, burst, cluster)
	defer s.close()
	if err := s.run(ctx); err != nil {
		if ctx.Err() != nil {
			err = fmt.Errorf("%w (%w)", err, context.Cause(ctx))
		}
		return nil, err
	}
	return s.report(), nil
}

// sale is one run of the demo.
type sale struct {
	config   Config
	burst    time.Duration
	cluster  *lab.Lab
	seatIDs  []string
	crowd    *crowd
	ledger   *ledger
	progress *progress
	start    time.Time

	burstStart       time.Time
	answersPerSecond int // during the burst
	killedAt         time.Time
	ledPartitions    map[space.PartitionID]bool // by the killed member
	ledGroups        int
	storeBacklog     uint64
	verdict          verdict
}

func newSale(c Config, burst time.Duration, cluster *lab.Lab) *sale {
	s := &sale{config: c, burst: burst, cluster: cluster, ledger: newLedger(), start: time.Now()}
	for _, seat := range venue(c.seats) {
		s.seatIDs = append(s.seatIDs, seat.ID)
	}
	s.crowd = &crowd{seats: newSeatMap(s.seatIDs), ledger: s.ledger, seed: c.seed}
	s.progress = newProgress(c.Progress, s.sample)
	return s
}

func (s *sale) run(ctx context.Context) error {
	for _, phase := range []func(context.Context) error{s.startMembers, s.loadSeats, s.sell, s.verify} {
		if err := phase(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *sale) close() {
	s.progress.close()
	for _, g := range s.crowd.clients {
		_ = g.Close() // no request is pending
	}
}

// startMembers waits until all members sell, and connects the buyers' clients.
func (s *sale) startMembers(ctx context.Context) error {
	s.progress.phasef("starting %d member processes", s.config.members)
	if err := s.cluster.StartAll(); err != nil {
		return err
	}
	for _, m := range s.cluster.All() {
		if err := m.Process().AwaitLine(ctx, deployedLine); err != nil {
			return err
		}
	}
	if _, err := s.cluster.AwaitSpread(ctx, 1); err != nil {
		return err
	}

	for range connections {
		g, err := grid.Dial(ctx, s.cluster.Addrs()...)
		if err != nil {
			return err
		}
		s.crowd.clients = append(s.crowd.clients, g)
	}
	return nil
}

// loadSeats creates the space and writes every seat.
func (s *sale) loadSeats(ctx context.Context) error {
	s.progress.phasef("putting %d seats on sale", len(s.seatIDs))
	g := s.crowd.clients[0]
	opened, err := grid.OpenSpace[seat](ctx, g, seatSpace)
	if err != nil {
		return err
	}
	def := opened.Definition()

	for seats := range slices.Chunk(venue(s.config.seats), loadBatch) {
		b := g.NewBatch()
		for i := range seats {
			value, err := grid.Marshal(seats[i])
			if err != nil {
				return err
			}
			b.Do(space.Op{Code: space.OpWrite, Mode: space.ModeInsert, Space: def.ID, Kind: grid.Fields, Key: []byte(seats[i].ID), Value: value})
		}
		if err := g.Run(ctx, b); err != nil {
			return err
		}
		for i := range seats {
			if _, err := b.Result(i); err != nil {
				return fmt.Errorf("put seat %s on sale: %w", seats[i].ID, err)
			}
		}
	}
	return nil
}

// sell runs the presale and the burst, during which a leader is killed. It returns when that member is back and
// the last buyer has left.
func (s *sale) sell(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var refreshing sync.WaitGroup
	defer refreshing.Wait()
	defer cancel()
	refreshing.Go(func() {
		for sleep(ctx, seatMapInterval) {
			s.crowd.seats.refresh()
		}
	})

	presaleBuyers := int(presaleRate * presaleTime.Seconds())
	s.progress.phasef("presale: %d buyers a second", presaleRate)
	s.crowd.arrive(ctx, 0, presaleBuyers, presaleTime)

	s.progress.phasef("the sale opens: %d buyers in %s", s.config.buyers, s.burst)
	s.burstStart = time.Now()
	answeredBefore := s.ledger.tally().answered()
	restarted := make(chan error, 1)
	go func() { restarted <- s.killAndRestart(ctx) }()
	s.crowd.arrive(ctx, presaleBuyers, s.config.buyers, s.burst)
	s.answersPerSecond = int(float64(s.ledger.tally().answered()-answeredBefore) / time.Since(s.burstStart).Seconds())

	left := make(chan struct{})
	go func() {
		defer close(left)
		s.crowd.buying.Wait()
	}()
	select {
	case <-left:
	case <-time.After(drainTime):
		s.progress.phasef("time is up: the remaining buyers are sent away")
	}

	// The restart uses ctx too, so it has to end before the remaining buyers are canceled.
	err := <-restarted
	cancel()
	<-left
	return err
}

// killAndRestart kills the member that leads the most groups, and starts it again.
func (s *sale) killAndRestart(ctx context.Context) error {
	if !sleep(ctx, time.Duration(killAfter*float64(s.burst))) {
		return ctx.Err()
	}

	// On a busy machine a group may just be changing its leader.
	led, err := s.cluster.AwaitSpread(ctx, 1)
	if err != nil {
		return fmt.Errorf("before the kill: %w", err)
	}
	leader := s.cluster.Busiest(led)
	groups, table := led[leader.Name()], s.crowd.clients[0].Router().State().Table
	s.ledGroups, s.ledPartitions = len(groups), map[space.PartitionID]bool{}
	for p, g := range table {
		if slices.Contains(groups, int(g)) {
			s.ledPartitions[space.PartitionID(p)] = true
		}
	}

	s.progress.phasef("kill -9 %d: member %s, the leader for %d%% of the data", leader.PID(), leader.Name(), 100*len(s.ledPartitions)/len(table))
	s.killedAt = time.Now()
	leader.Kill()
	if !sleep(ctx, downTime) {
		return ctx.Err()
	}

	s.progress.phasef("starting member %s again", leader.Name())
	if err := leader.Start(); err != nil {
		return err
	}
	return leader.Process().AwaitLine(ctx, deployedLine)
}

// verify reads every seat from the grid and from each member's store, and compares them with the buyers' receipts.
func (s *sale) verify(ctx context.Context) error {
	s.progress.phasef("the sale is over: waiting until all replicas and stores have caught up")
	if err := s.cluster.AwaitReady(ctx); err != nil {
		return err
	}
	if err := s.cluster.AwaitAligned(ctx, settleTime); err != nil {
		return err
	}
	backlog, err := s.cluster.AwaitPump(ctx, settleTime)
	if err != nil {
		return err
	}
	s.storeBacklog = backlog

	s.progress.phasef("reading every seat from the grid")
	g := s.crowd.clients[0]
	seats, err := readGrid(ctx, g)
	if err != nil {
		return err
	}
	o := observations{seats: s.seatIDs, indeterminate: s.ledger.indeterminate, grid: seats, stores: map[string]seatRows{}, errors: map[string]error{}}
	for _, r := range s.ledger.receipts {
		o.receipts = append(o.receipts, r.order)
	}

	s.progress.phasef("stopping the members, to read their stores from disk")
	if err := s.cluster.StopAll(); err != nil {
		return err
	}
	for _, m := range s.cluster.All() {
		stored, err := readStore(ctx, m.StoreDir(), g.Partitions())
		if err != nil {
			o.errors[m.Name()] = err
			continue
		}
		o.stores[m.Name()] = stored
	}

	s.verdict = check(&o)
	return nil
}

func (s *sale) sample() sample {
	t := s.ledger.tally()
	return sample{
		members: s.cluster.States(), arrived: s.crowd.arrived.Load(), waiting: s.crowd.waiting.Load(),
		free: s.crowd.seats.remaining(t.sold), tally: t,
	}
}

func (s *sale) report() *Report {
	c, t, v := &s.config, s.ledger.tally(), &s.verdict
	partitions := s.crowd.clients[0].Partitions()
	pause := longestPause(s.ledger.receipts, func(r *receipt) bool {
		return s.ledPartitions[space.PartitionOf([]byte(r.seat), partitions)]
	}, s.killedAt, s.killedAt.Add(pauseWindow))

	r := &Report{
		Members: c.members, Seats: c.seats, Buyers: int(s.crowd.arrived.Load()),
		Sold: v.sold, Acknowledged: t.sold, DoubleSold: v.doubleSold, AcknowledgedLost: v.lost, Phantom: v.phantom,
		MissingSeats: v.missing, Refused: t.refused, Failed: t.failed, Indeterminate: t.indeterminate, IndeterminateSold: v.indeterminateSold,
		Killed: s.cluster.Killed(), GroupsLed: s.ledGroups, WritePauseMS: pause.Milliseconds(), StoreBacklog: s.storeBacklog,
		StoreMatches: v.storeMatches() && v.storesRead == c.members, StoresRead: v.storesRead, StoreDifferences: v.storeDifferences,
		PresalePerSecond: presaleRate, BurstPerSecond: c.buyers / c.seconds, AnswersPerSecond: s.answersPerSecond,
		P50MS: milliseconds(t.p50), P99MS: milliseconds(t.p99), Seconds: time.Since(s.start).Round(time.Millisecond).Seconds(), Seed: c.seed,
		violations: v.violations, firstError: s.ledger.firstError,
	}
	if n := len(s.ledger.receipts); n > 0 {
		if took := s.ledger.receipts[n-1].at.Sub(s.burstStart); took > 0 {
			r.SalesPerSecond = int(float64(n) / took.Seconds())
		}
	}
	r.OK = v.ok() && r.StoreMatches && r.StoreBacklog == 0 && r.Killed == 1
	return r
}

// sleep waits for d. It reports false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
