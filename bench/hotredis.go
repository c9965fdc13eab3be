package bench

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/internal/proof/respclient"
)

// bidScript is placeBid as a script of Redis: the keys are those of the lot and the bid, the
// arguments the price and the bidder.
const bidScript = `if tonumber(ARGV[1]) <= tonumber(redis.call('HGET', KEYS[1], 'price') or '0') then return 0 end
redis.call('HSET', KEYS[1], 'price', ARGV[1], 'bidder', ARGV[2])
redis.call('HSET', KEYS[2], 'price', ARGV[1])
return 1`

// hotBuffer is the read buffer of a connection that gets short answers: there are thousands.
const hotBuffer = replyLineMax

// redisBid offers a price once, and reports whether it was higher.
type redisBid func(ctx context.Context, c *bidClient, price int64) (higher bool, err error)

// bidClient is one bidder with a connection of its own.
type bidClient struct {
	*respClient
	bid       redisBid
	price     *atomic.Int64
	conflicts *atomic.Int64
	key, name string // of the bid, of the bidder
	script    string
}

// dialBids returns bidders for a lot that nobody has bid for.
func dialBids(r *Redis, bid redisBid) func(*atomic.Int64) Dial {
	return func(conflicts *atomic.Int64) Dial {
		price := new(atomic.Int64)
		script := ""
		return func(ctx context.Context, client int) (Client, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", r.addr)
			if err != nil {
				return nil, err
			}
			c := &bidClient{
				respClient: &respClient{conn: conn, r: bufio.NewReaderSize(conn, hotBuffer)},
				bid:        bid, price: price, conflicts: conflicts, key: fmt.Sprintf("{%s}%d", hotLot, client), name: strconv.Itoa(client),
			}
			if client == 0 {
				for _, args := range [][]string{{"CONFIG", "SET", "maxclients", strconv.Itoa(clientsMax)}, {"DEL", hotLot}, {"SCRIPT", "LOAD", bidScript}} {
					answer, err := c.call(ctx, args[0], args[1:]...)
					if err != nil && args[0] != "CONFIG" { // the system may allow fewer, and they may do
						return c, err
					}
					script = answer
				}
			}
			c.script = script
			return c, nil
		}
	}
}

// Do bids once for each operation.
func (c *bidClient) Do(ctx context.Context, ops []Op) (Outcome, error) {
	c.follow(ctx)
	var out Outcome
	for range ops {
		higher, err := c.bid(ctx, c, c.price.Add(1))
		if err != nil {
			return out, c.cause(err)
		}
		if !higher {
			out.Missed++
		}
	}
	return out, nil
}

func bidByScript(ctx context.Context, c *bidClient, price int64) (bool, error) {
	answer, err := c.call(ctx, "EVALSHA", c.script, "2", hotLot, c.key, strconv.FormatInt(price, 10), c.name)
	return answer == "1", err
}

// bidByWatch reads the lot and writes if nobody else has written meanwhile, again and again.
func bidByWatch(ctx context.Context, c *bidClient, price int64) (bool, error) {
	offered := strconv.FormatInt(price, 10)
	for ctx.Err() == nil {
		answers, err := c.exchange([]string{"WATCH", hotLot}, []string{"HGET", hotLot, "price"})
		if err != nil {
			return false, err
		}
		if was, _ := strconv.ParseInt(answers[1], 10, 64); price <= was {
			_, err := c.exchange([]string{"UNWATCH"})
			return false, err
		}
		answers, err = c.exchange(
			[]string{"MULTI"}, []string{"HSET", hotLot, "price", offered, "bidder", c.name}, []string{"HSET", c.key, "price", offered}, []string{"EXEC"},
		)
		if err != nil || answers[3] != "" {
			return err == nil, err
		}
		c.conflicts.Add(1)
	}
	return false, context.Cause(ctx)
}

// exchange sends commands in one write and returns their answers as replyText does.
func (c *bidClient) exchange(commands ...[]string) ([]string, error) {
	c.out = c.out[:0]
	for _, words := range commands {
		c.out = respclient.AppendCommand(c.out, words[0], words[1:]...)
	}
	if _, err := c.conn.Write(c.out); err != nil {
		return nil, err
	}
	answers := make([]string, len(commands))
	for i := range answers {
		reply, err := respclient.Read(c.r)
		if err == nil {
			answers[i], err = replyText(&reply)
		}
		if err != nil {
			return nil, err
		}
	}
	return answers, nil
}
