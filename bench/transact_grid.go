package bench

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	salesUnit = "sales"
	// stockWriters is how many callers write the catalog.
	stockWriters = 256
)

type stockItem struct {
	ID   string `grid:"id,key"`
	Left int64  `grid:"left"`
}

type salesOrder struct {
	ID    string `grid:"id,key"`
	Lines string `grid:"lines"`
}

// sale is a request to sell. It is routed by its first item.
type sale struct {
	First string   `grid:"first,routing"`
	Items []string `grid:"items"`
	Order string   `grid:"order"`
	Lines string   `grid:"lines"`
}

var (
	sellInOne  = processingunit.Method[sale, bool]{Unit: salesUnit, Name: "sell"}
	sellAcross = processingunit.Method[sale, bool]{Unit: salesUnit, Name: "sell-across"}
	errSoldOut = processingunit.Refusal("sold-out")
)

// salesSite is the grid that sells. Every run gets new spaces.
type salesSite struct {
	members *members
	through int // the member that all callers use, from 1; with 0 they are spread
	remote  []*grid.Grid
	// spaces are those of the current run, by handle: first the members', then the remote clients'.
	spaces atomic.Pointer[[]salesSpaces]
	made   int          // how many runs have had spaces
	runs   atomic.Int64 // calls of sell
}

// salesSpaces are the spaces of a run, as one handle has opened them.
type salesSpaces struct {
	g      *grid.Grid
	stock  *grid.Space[stockItem]
	orders *grid.Space[salesOrder]
}

// open deploys the handlers on every member, and connects the remote clients.
func (s *salesSite) open(ctx context.Context, clients int) error {
	for i, g := range s.members.grids {
		serve := func(_ context.Context, tx *grid.Tx, request sale) (bool, error) {
			return true, s.sell(tx, (*s.spaces.Load())[i], &request)
		}
		u := processingunit.New(salesUnit)
		sellInOne.Handle(u, serve)
		sellAcross.HandleAcross(u, serve)
		if err := u.Deploy(ctx, g); err != nil {
			return err
		}
	}
	for range clients {
		g, err := s.members.dial(ctx)
		if err != nil {
			return err
		}
		s.remote = append(s.remote, g)
	}
	return nil
}

// pick returns the index of the member or client, out of n, that a caller uses.
func (s *salesSite) pick(caller, n int) int {
	if s.through > 0 {
		caller = s.through - 1
	}
	return caller % n
}

func (s *salesSite) close() (err error) {
	for _, g := range s.remote {
		err = errors.Join(err, g.Close())
	}
	return err
}

// sell is the transaction, for Transact and for the handlers.
func (s *salesSite) sell(tx *grid.Tx, in salesSpaces, request *sale) error {
	s.runs.Add(1)
	for _, key := range request.Items {
		item, err := in.stock.In(tx).Read(key)
		if err != nil {
			return err
		}
		if item.Left == 0 {
			return errSoldOut
		}
		item.Left--
		if err := in.stock.In(tx).Write(item); err != nil {
			return err
		}
	}
	return in.orders.In(tx).Write(salesOrder{ID: request.Order, Lines: request.Lines})
}

// goShop sells through the Go API: by Transact, by a handler, or by a Change that writes no order.
type goShop struct {
	site *salesSite
	via  string
	keys saleKeys
}

func (s *goShop) first() salesSpaces { return (*s.site.spaces.Load())[0] }

func (s *goShop) stock(ctx context.Context, keys saleKeys) error {
	s.keys = keys
	s.site.made++
	var all []salesSpaces
	for _, g := range slices.Concat(s.site.members.grids, s.site.remote) {
		stock, err := grid.OpenSpace[stockItem](ctx, g, fmt.Sprintf("stock-%d", s.site.made))
		if err != nil {
			return err
		}
		orders, err := grid.OpenSpace[salesOrder](ctx, g, fmt.Sprintf("orders-%d", s.site.made))
		if err != nil {
			return err
		}
		all = append(all, salesSpaces{g: g, stock: stock, orders: orders})
	}
	s.site.spaces.Store(&all)
	var writers errgroup.Group
	writers.SetLimit(stockWriters)
	for item := range keys.catalog {
		writers.Go(func() error {
			_, err := all[0].stock.Write(ctx, stockItem{ID: keys.item(item), Left: initialStock})
			return err
		})
	}
	return writers.Wait()
}

func (s *goShop) till(_ context.Context, caller int) (till, error) {
	handles := *s.site.spaces.Load()
	if len(s.site.remote) > 0 {
		handles = handles[len(s.site.members.grids):]
	}
	in, method := handles[s.site.pick(caller, len(handles))], sellAcross
	if s.keys.layout == layoutOne {
		method = sellInOne
	}
	return till{sell: func(ctx context.Context, items []int, order string) error {
		if s.via == viaChange {
			_, err := in.stock.Change(ctx, s.keys.item(items[0]), grid.If("left > 0"), grid.Add("left", -1))
			return err
		}
		request := sale{Items: make([]string, len(items)), Order: s.keys.order(items, order), Lines: orderLines(items)}
		for i, item := range items {
			request.Items[i] = s.keys.item(item)
		}
		if s.via == viaTransact {
			return in.g.Transact(ctx, func(tx *grid.Tx) error { return s.site.sell(tx, in, &request) })
		}
		request.First = request.Items[0]
		_, err := method.Call(ctx, in.g, request)
		return err
	}}, nil
}

func (s *goShop) audit(ctx context.Context) (*salesAudit, error) {
	a := newSalesAudit(s.keys.catalog)
	a.stockOnly = s.via == viaChange
	left := map[string]int64{}
	for item, err := range s.first().stock.Query(ctx, nil) {
		if err != nil {
			return nil, err
		}
		left[item.ID] = item.Left
	}
	for item := range a.left {
		a.left[item] = left[s.keys.item(item)]
	}
	for order, err := range s.first().orders.Query(ctx, nil) {
		if err == nil {
			err = a.addOrder(order.Lines)
		}
		if err != nil {
			return nil, err
		}
	}
	return a, nil
}

func (s *goShop) empty(ctx context.Context) error {
	in := s.first()
	return errors.Join(in.g.DropSpace(ctx, in.stock.Definition().Name), in.g.DropSpace(ctx, in.orders.Definition().Name))
}

// redisShop sells by MULTI or by a script, with a DECR for each item and a SET of the order. Each caller
// has a connection to a member's Redis port.
type redisShop struct {
	site *salesSite
	via  string
	keys saleKeys
}

// redisSpace is the space of database 0.
const redisSpace = "default"

// saleScript takes the keys of the items and then that of the order, and the order's lines.
const saleScript = `for i = 1, #KEYS - 1 do redis.call('DECR', KEYS[i]) end return redis.call('SET', KEYS[#KEYS], ARGV[1])`

func (s *redisShop) stock(ctx context.Context, keys saleKeys) error {
	s.keys = keys
	words := make([]string, 0, 2*keys.catalog)
	for item := range keys.catalog {
		words = append(words, keys.item(item), strconv.Itoa(initialStock))
	}
	return s.call(ctx, "MSET", words...)
}

// call sends one command over a new connection.
func (s *redisShop) call(ctx context.Context, name string, args ...string) error {
	c, err := dialRESP(ctx, s.site.members.plans[0].RESP)
	if err != nil {
		return err
	}
	_, err = c.call(ctx, name, args...)
	return errors.Join(err, c.Close())
}

func (s *redisShop) till(ctx context.Context, caller int) (till, error) {
	plans := s.site.members.plans
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", plans[s.site.pick(caller, len(plans))].RESP)
	if err != nil {
		return till{}, err
	}
	c := &bidClient{respClient: &respClient{conn: conn, r: bufio.NewReaderSize(conn, hotBuffer)}}
	if s.via == viaScript {
		return till{close: c.Close, sell: func(ctx context.Context, items []int, order string) error {
			args := []string{saleScript, strconv.Itoa(len(items) + 1)}
			for _, item := range items {
				args = append(args, s.keys.item(item))
			}
			_, err := c.call(ctx, "EVAL", append(args, s.keys.order(items, order), orderLines(items))...)
			return err
		}}, nil
	}
	var commands [][]string
	return till{close: c.Close, sell: func(ctx context.Context, items []int, order string) error {
		c.follow(ctx)
		commands = append(commands[:0], []string{"MULTI"})
		for _, item := range items {
			commands = append(commands, []string{"DECR", s.keys.item(item)})
		}
		commands = append(commands, []string{"SET", s.keys.order(items, order), orderLines(items)}, []string{"EXEC"})
		replies, err := c.exchange(commands...)
		if err == nil && !strings.HasSuffix(replies[len(replies)-1], " OK") {
			err = fmt.Errorf("%w: EXEC replied %q", ErrReply, replies[len(replies)-1])
		}
		return err
	}}, nil
}

func (s *redisShop) audit(ctx context.Context) (*salesAudit, error) {
	a := newSalesAudit(s.keys.catalog)
	left := map[string]int64{}
	for e, err := range s.site.members.grids[0].Query(ctx, redisSpace, nil, grid.QueryOptions{}) {
		switch {
		case err != nil:
		case bytes.Contains(e.Key, []byte("order:")):
			err = a.addOrder(string(e.Value))
		default:
			left[string(e.Key)], err = strconv.ParseInt(string(e.Value), 10, 64)
		}
		if err != nil {
			return nil, err
		}
	}
	for item := range a.left {
		a.left[item] = left[s.keys.item(item)]
	}
	return a, nil
}

func (s *redisShop) empty(ctx context.Context) error { return s.call(ctx, "FLUSHDB") }
