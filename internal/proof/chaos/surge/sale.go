package surge

import (
	"context"
	"crypto/sha1" //nolint:gosec // Redis names scripts by their SHA-1
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/respclient"
	"github.com/spacegrid/spacegrid/processingunit"
)

// UnitName is the name of [Unit].
const UnitName = "surge"

// The ways to sell.
const (
	viaRedis   = "redis"   // a script
	viaHTTP    = "http"    // the handler, by a POST
	viaHandler = "handler" // the handler, through one Go client
	viaEntries = "entries" // a POST of entriesPerPost entries
	viaRoute   = "route"   // the handler, by a POST to a route at the workers' own ports
)

const (
	entriesPerPost = 10
	itemSpace      = "items"
	stockKey       = "stock"
	orderPrefix    = "order:"
	salePath       = "/sales"

	seatScript = `if redis.call('exists', KEYS[1]) == 1 then return redis.error_reply('ERR the seat is sold') end
redis.call('set', KEYS[1], KEYS[2])
return redis.call('set', KEYS[2], KEYS[1])`
	stockScript = `return redis.call('set', KEYS[2], redis.call('decr', KEYS[1]))`
)

// sale is the handler's request. Item is a seat, or stockKey.
type sale struct {
	Item  string `grid:"item,routing"`
	Order string `grid:"order"`
}

// item is an entry of itemSpace.
type item struct {
	ID    string `grid:"id,key"`
	Price int64  `grid:"price"`
}

var sell = processingunit.Method[sale, bool]{Unit: UnitName, Name: "sell"}

// Unit returns the unit that each member deploys. Its handler does what the scripts do.
func Unit() *processingunit.Unit {
	u := processingunit.New(UnitName)
	sell.HandleAcross(u, func(_ context.Context, tx *grid.Tx, s sale) (bool, error) {
		value, stock := s.Order, 0
		switch e, err := tx.Read(grid.DefaultSpace, []byte(s.Item)); {
		case errors.Is(err, grid.ErrNotFound):
		case err != nil:
			return false, err
		case s.Item != stockKey:
			return false, errors.New("surge: the seat is sold")
		default:
			if stock, err = strconv.Atoi(string(e.Value)); err != nil {
				return false, err
			}
		}
		if s.Item == stockKey {
			value = strconv.Itoa(stock - 1)
		}
		if err := tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte(s.Item), Value: []byte(value)}); err != nil {
			return false, err
		}
		return true, tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte(s.Order), Value: []byte(s.Item)})
	})
	sell.Route(u, "POST "+salePath, nil)
	return u
}

func newSale(id int, hot bool) sale {
	if hot {
		return sale{Item: stockKey, Order: orderKey(id)}
	}
	return sale{Item: "seat:" + strconv.Itoa(id), Order: orderKey(id)}
}

func orderKey(id int) string { return orderPrefix + strconv.Itoa(id) }

// seller returns a generator of sales, once a sale has succeeded through each member.
func (c *cluster) seller(ctx context.Context, via string) (*generator, error) {
	var g *generator
	var err error
	switch via {
	case viaRedis:
		g, err = c.scriptSeller(ctx)
	case viaHTTP:
		g = c.httpGenerator(func(buf []byte, id int) []byte {
			s := newSale(id, c.cfg.Hot)
			body := `{"key":"` + s.Item + `","request":{"item":"` + s.Item + `","order":"` + s.Order + `"}}`
			return appendPost(buf, "/v1/units/"+sell.Unit+"/"+sell.Name, body)
		})
	case viaHandler:
		g = newGenerator(func(int) caller { return handlerCaller{client: c.client, hot: c.cfg.Hot} })
	case viaRoute:
		g, err = c.routeSeller(ctx)
	case viaEntries:
		g = c.httpGenerator(func(buf []byte, id int) []byte { return appendItems(buf, id, entriesPerPost) })
		_, err = grid.OpenSpace[item](ctx, c.client, itemSpace)
	}
	if err != nil {
		return nil, err
	}
	err = g.awaitServers(ctx, max(members, len(c.workers)))
	return g, err
}

func (c *cluster) scriptSeller(ctx context.Context) (*generator, error) {
	script := seatScript
	if c.cfg.Hot {
		script = stockScript
	}
	sum := sha1.Sum([]byte(script)) //nolint:gosec // see the import
	name := hex.EncodeToString(sum[:])
	loader := c.respGenerator(func(buf []byte, _ int) []byte { return respclient.AppendCommand(buf, "SCRIPT", "LOAD", script) })
	return c.respGenerator(func(buf []byte, id int) []byte {
		s := newSale(id, c.cfg.Hot)
		return respclient.AppendCommand(buf, "EVALSHA", name, "2", s.Item, s.Order)
	}), loader.awaitMembers(ctx)
}

// appendItems appends a POST of n entries, whose keys extend the key of an order.
func appendItems(buf []byte, id, n int) []byte {
	order, items := orderKey(id), make([]string, n)
	for i := range items {
		items[i] = `{"id":"` + order + ":" + strconv.Itoa(i) + `","price":` + strconv.Itoa(i) + "}"
	}
	return appendPost(buf, "/v1/spaces/"+itemSpace+"/entries", "["+strings.Join(items, ",")+"]")
}

// storedOrders returns the number of entries for each id, and the number in a complete order.
func (c *cluster) storedOrders(ctx context.Context, via string) (stored map[int]int, size int, err error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	space, size := grid.DefaultSpace, 1
	if via == viaEntries {
		space, size = itemSpace, entriesPerPost
	}
	stored = map[int]int{}
	for e, err := range c.client.Query(ctx, space, nil, grid.QueryOptions{}) {
		if err != nil {
			return nil, 0, fmt.Errorf("surge: read the orders: %w", err)
		}
		if rest, ok := strings.CutPrefix(string(e.Key), orderPrefix); ok {
			number, _, _ := strings.Cut(rest, ":")
			id, err := strconv.Atoi(number)
			if err != nil {
				return nil, 0, fmt.Errorf("surge: read the orders: %w", err)
			}
			stored[id]++
		}
	}
	return stored, size, nil
}

// handlerCaller sells through a shared Go client, whose connections outlive a timeout.
type handlerCaller struct {
	client *grid.Grid
	hot    bool
}

func (handlerCaller) ping(context.Context, time.Time) reply { return reply{outcome: succeeded} }
func (handlerCaller) connected() bool                       { return true }
func (handlerCaller) close()                                {}

func (h handlerCaller) call(ctx context.Context, id int, deadline time.Time) reply {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	switch _, err := sell.Call(ctx, h.client, newSale(id, h.hot)); {
	case err == nil:
		return reply{outcome: succeeded}
	case errors.Is(err, grid.ErrUnavailable):
		return reply{outcome: refused}
	case ctx.Err() != nil:
		return reply{outcome: timedOut}
	default:
		return reply{outcome: failed, text: err.Error()}
	}
}
