package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	hotLots  = "bench-lots"
	hotBids  = "bench-bids"
	hotHalls = "bench-halls"
	hotSeats = "bench-seats"
	hotUnit  = "bench"
	// hotLot and hotHall are the entries that everybody wants.
	hotLot  = "lot"
	hotHall = "hall"
	// hotDurable is how many members keep everything on disk.
	hotDurable = 3
	// hallSeats is how many seats are sold until the next hall is opened.
	hallSeats = 4096
	// hotAtLeast is the share of what a change of the entry does that handlers are to reach, and
	// hotWanted how many of them are to be served a second, at hotCallers and more.
	hotAtLeast = 0.5
	hotWanted  = 40_000
	hotCallers = 1024
)

// Figures of a cell with a hot entry: how often a caller, or the client in its place, had to try
// again because somebody else was quicker; and the longest wait by the median one.
const (
	figureConflicts = "conflicts"
	figureWorstWait = "longest_wait_by_median"
)

// HotConfig says how calls of handlers at one entry are measured. A zero field means its
// default.
type HotConfig struct {
	// Callers are how many call at once; each number is a row of cells. Default 1, 64,
	// 1024 and 10,000.
	Callers []int
	// Redis is the program that is compared with. Default redis-server.
	Redis string
	// Load is looked at for everything but Clients and Pipeline, which is 1.
	Load     Load
	Runs     int
	Progress func(string)
}

func (c HotConfig) withDefaults() HotConfig {
	orDefault(&c.Runs, 1)
	if len(c.Callers) == 0 {
		c.Callers = []int{1, 64, 1024, 10_000}
	}
	c.Load.Pipeline, c.Load.Rate, c.Load.Preload = 1, 0, PreloadNever
	return c
}

// Hot measures callers who all want one entry. A bid is a handler that reads the lot, refuses if
// the price is not higher, and writes the lot and the bid: on a member that keeps everything in
// memory, and on three that keep it on disk. Beside it in the same grid stands a change of the
// lot under the same condition, and on Redis the same bid as a script, and with WATCH and MULTI.
// A seat is what a buyer gets who asks for the first free one of a hall, and transact the bid as a
// transaction of the caller's own.
func Hot(ctx context.Context, cfg HotConfig) (report Report, err error) {
	cfg = cfg.withDefaults()
	report = newReport("hot", cfg.Load.withDefaults().Seed)
	p := plan{runs: cfg.Runs, progress: cfg.Progress}
	redis, err := StartRedis(ctx, cfg.Redis)
	switch {
	case errors.Is(err, ErrNoRedis):
		report.notef("hot: %v", err)
	case err != nil:
		return report, err
	default:
		defer func() { err = errors.Join(err, redis.Close()) }()
	}
	memory, err := startMembers(ctx, Start{}, 1)
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, memory.close()) }()
	durable, err := startDurable(ctx, Start{}, hotDurable)
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, durable.close()) }()
	sites := []*hotSite{{name: "spacegrid, 1 in memory", members: memory}, {name: fmt.Sprintf("spacegrid, %d on disk", hotDurable), members: durable.members}}
	for _, s := range sites {
		if err := s.open(ctx); err != nil {
			return report, err
		}
	}
	report.notef("hot: the members run in the measuring process, and callers beside them; of %d members each has a part of the callers; Redis keeps everything in memory and is called over TCP", hotDurable)
	report.notef("hot: missed are bids that were not higher than the price")
	for _, callers := range cfg.Callers {
		load := cfg.Load
		load.Clients = callers
		if err := cfg.row(ctx, p, &report, load, sites, redis); err != nil {
			return report, err
		}
	}
	return report, nil
}

// row measures everything with so many callers.
func (c HotConfig) row(ctx context.Context, p plan, report *Report, load Load, sites []*hotSite, redis *Redis) error {
	w := Workload{Keys: 1}
	var bids, changes, seats []Cell
	for _, s := range sites {
		for _, kind := range []struct {
			name string
			do   func(g *grid.Grid, client int) hotCall
			to   *[]Cell
		}{{"bid", s.bid, &bids}, {"change", s.change, &changes}, {"seat", s.seat, &seats}, {"transact", s.transact, new([]Cell)}} {
			cell, err := hotCell(ctx, p, fmt.Sprintf("hot-%s-%d", kind.name, load.Clients), w, load, s.name, s.dial(kind.do))
			if err != nil {
				return err
			}
			report.Cells, *kind.to = append(report.Cells, cell), append(*kind.to, cell)
		}
	}
	if redis != nil {
		for _, kind := range []struct {
			name string
			do   redisBid
		}{{"script", bidByScript}, {"watch", bidByWatch}} {
			cell, err := hotCell(ctx, p, fmt.Sprintf("hot-bid-%d", load.Clients), w, load, redis.Name()+", "+kind.name, dialBids(redis, kind.do))
			if err != nil {
				return err
			}
			report.Cells = append(report.Cells, cell)
			report.Ratios = append(report.Ratios, newRatio(bids[0], cell, 0))
		}
	}
	for i := range bids {
		least := 0.0
		if load.Clients >= hotCallers {
			least = hotAtLeast
		}
		peer := changes[i]
		peer.Target = "a change of the lot"
		report.Ratios = append(report.Ratios, newRatio(bids[i], peer, least), newRatio(seats[i], peer, least))
	}
	if load.Clients >= hotCallers {
		for _, c := range slices.Concat(bids, seats) {
			report.Ratios = append(report.Ratios, newRatio(c, Cell{Target: "what is wanted", Result: Result{PerSecond: hotWanted}}, 1))
		}
	}
	return nil
}

// hotCell measures one thing at one target.
func hotCell(ctx context.Context, p plan, name string, w Workload, l Load, at string, dial func(conflicts *atomic.Int64) Dial) (Cell, error) {
	var conflicts atomic.Int64
	cells, err := p.cell(ctx, name, w, l, target{name: at, dial: dial(&conflicts)})
	if err != nil {
		return Cell{}, err
	}
	c := cells[0]
	c.Result.Figures = Figures{figureConflicts: float64(conflicts.Load())}
	if l := c.Result.Latency; l.P50 > 0 {
		c.Result.Figures[figureWorstWait] = l.Max / l.P50
	}
	return c, nil
}

// lot is what is bid for, bid the last one of a bidder.
type lot struct {
	ID     string `grid:"id,key"`
	Price  int64  `grid:"price"`
	Bidder int    `grid:"bidder"`
}

type bid struct {
	ID    string `grid:"id,key"` // {lot}bidder
	Price int64  `grid:"price"`
}

// hall has a bit for each seat that is sold.
type hall struct {
	ID    string `grid:"id,key"`
	First int64  `grid:"first"` // number of its first seat
	Sold  []byte `grid:"sold"`
}

type seat struct {
	ID    string `grid:"id,key"` // {hall}number
	Buyer int    `grid:"buyer"`
}

type offer struct {
	Price  int64 `grid:"price"`
	Bidder int   `grid:"bidder"`
}

// hotSite is a grid with a hot entry.
type hotSite struct {
	name    string
	members *members
	lots    []*grid.Space[lot] // by member
	bids    []*grid.Space[bid]
	price   atomic.Int64 // the highest that was offered
}

// open makes the spaces and entries, and deploys the handlers on every member.
func (s *hotSite) open(ctx context.Context) error {
	for i, g := range s.members.grids {
		lots, err := grid.OpenSpace[lot](ctx, g, hotLots)
		if err != nil {
			return err
		}
		bids, err := grid.OpenSpace[bid](ctx, g, hotBids)
		if err != nil {
			return err
		}
		s.lots, s.bids = append(s.lots, lots), append(s.bids, bids)
		if i == 0 {
			if err := s.fill(ctx, g); err != nil {
				return err
			}
		}
		u := processingunit.New(hotUnit)
		processingunit.Handle(u, "bid", placeBid)
		processingunit.Handle(u, "seat", takeSeat)
		if err := u.Deploy(ctx, g); err != nil {
			return err
		}
	}
	return nil
}

func (s *hotSite) fill(ctx context.Context, g *grid.Grid) error {
	halls, err := grid.OpenSpace[hall](ctx, g, hotHalls)
	if err != nil {
		return err
	}
	if _, err := grid.OpenSpace[seat](ctx, g, hotSeats); err != nil {
		return err
	}
	_, err = s.lots[0].Write(ctx, lot{ID: hotLot})
	if err == nil {
		_, err = halls.Write(ctx, hall{ID: hotHall, Sold: make([]byte, hallSeats/8)})
	}
	return err
}

// placeBid refuses a bid that is not higher than the price.
func placeBid(_ context.Context, tx *grid.Txn, o offer) (bool, error) {
	l, err := grid.ReadIn[lot](tx, hotLots, hotLot)
	if err != nil {
		return false, err
	}
	if o.Price <= l.Price {
		return false, errOutbid
	}
	l.Price, l.Bidder = o.Price, o.Bidder
	if err := grid.WriteIn(tx, hotLots, l); err != nil {
		return false, err
	}
	return true, grid.WriteIn(tx, hotBids, bid{ID: "{" + hotLot + "}" + strconv.Itoa(o.Bidder), Price: o.Price})
}

var errOutbid = processingunit.Refuse("outbid")

// takeSeat sells the first seat that is free. When there is none, the hall is that of the next
// evening.
func takeSeat(_ context.Context, tx *grid.Txn, buyer int) (int64, error) {
	h, err := grid.ReadIn[hall](tx, hotHalls, hotHall)
	if err != nil {
		return 0, err
	}
	sold := append([]byte{}, h.Sold...)
	n := firstFree(sold)
	if n == len(sold)*8 {
		clear(sold)
		h.First, n = h.First+int64(n), 0
	}
	sold[n/8] |= 1 << (n % 8)
	h.Sold = sold
	if err := grid.WriteIn(tx, hotHalls, h); err != nil {
		return 0, err
	}
	number := h.First + int64(n)
	return number, grid.WriteIn(tx, hotSeats, seat{ID: fmt.Sprintf("{%s}%d", hotHall, n), Buyer: buyer})
}

// firstFree returns the number of the first bit that is not set, or how many bits there are.
func firstFree(sold []byte) int {
	for i, b := range sold {
		for bit := range 8 {
			if b&(1<<bit) == 0 {
				return 8*i + bit
			}
		}
	}
	return 8 * len(sold)
}

// hotCall asks once. An error that is errOutbid, or grid.ErrUnmet, is an answer like others.
type hotCall func(ctx context.Context) error

func (s *hotSite) bid(g *grid.Grid, client int) hotCall {
	return func(ctx context.Context) error {
		_, err := processingunit.Call[bool](ctx, g, hotUnit, "bid", hotLot, offer{Price: s.price.Add(1), Bidder: client})
		return err
	}
}

func (s *hotSite) change(_ *grid.Grid, client int) hotCall {
	lots := s.lots[client%len(s.lots)]
	return func(ctx context.Context) error {
		price := s.price.Add(1)
		_, err := lots.Change(ctx, hotLot, grid.If("price < ?", price), grid.Set("price", price), grid.Set("bidder", client))
		return err
	}
}

func (s *hotSite) transact(g *grid.Grid, client int) hotCall {
	lots, bids := s.lots[client%len(s.lots)], s.bids[client%len(s.bids)]
	return func(ctx context.Context) error {
		price := s.price.Add(1)
		return g.Transact(ctx, func(tx *grid.Tx) error {
			l, err := lots.In(tx).Read(hotLot)
			if err != nil {
				return err
			}
			if price <= l.Price {
				return errOutbid
			}
			l.Price, l.Bidder = price, client
			return errors.Join(lots.In(tx).Write(l), bids.In(tx).Write(bid{ID: "{" + hotLot + "}" + strconv.Itoa(client), Price: price}))
		})
	}
}

func (s *hotSite) seat(g *grid.Grid, client int) hotCall {
	return func(ctx context.Context) error {
		_, err := processingunit.Call[int64](ctx, g, hotUnit, "seat", hotHall, client)
		return err
	}
}

// dial returns callers who are spread over the members.
func (s *hotSite) dial(kind func(g *grid.Grid, client int) hotCall) func(*atomic.Int64) Dial {
	return func(conflicts *atomic.Int64) Dial {
		return func(_ context.Context, client int) (Client, error) {
			return &hotClient{call: kind(s.members.grids[client%len(s.members.grids)], client), conflicts: conflicts}, nil
		}
	}
}

// hotClient is one caller.
type hotClient struct {
	call      hotCall
	conflicts *atomic.Int64
}

// Do calls once for each operation, whatever the operation says.
func (c *hotClient) Do(ctx context.Context, ops []Op) (Outcome, error) {
	var out Outcome
	for range ops {
		err := c.call(ctx)
		if errors.Is(err, space.ErrConflict) {
			c.conflicts.Add(1)
		}
		refused, isRefused := errors.AsType[*grid.HandlerError](err)
		switch {
		case err == nil:
		case isRefused && refused.Message == errOutbid.Error(), errors.Is(err, space.ErrUnmet):
			out.Missed++
		case ctx.Err() != nil:
			return out, context.Cause(ctx)
		default:
			out.Failed++
			out.Err = err
		}
	}
	return out, nil
}

// Close leaves the handle to its owner.
func (c *hotClient) Close() error { return nil }
