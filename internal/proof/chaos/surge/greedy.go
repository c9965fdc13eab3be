package surge

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/pacer"
	"github.com/spacegrid/spacegrid/internal/proof/respclient"
)

// The greedy clients.
const (
	greedyKeys   = "keys"   // KEYS * over scannedEntries keys
	greedyCount  = "count"  // a count that scans scannedEntries entries
	greedyLarge  = "large"  // SET of largeBytes random bytes
	greedyScript = "script" // countingScript
)

const (
	greedyConnections = 24
	scannedEntries    = 100_000
	loadBatch         = 1000
	largeBytes        = 1_000_000
	largeKeys         = 8
	countingScript    = "local n = 0 for i = 1, 1000000 do n = n + 1 end return n"

	politeRate = 200
	politeKeys = 100
	// The polite client starts with politeConnections, and opens more when all of them are busy.
	politeConnections = 24
	politeGoalMillis  = 100
)

// measureGreedy measures the polite client alone, and then beside a greedy one.
func (c *cluster) measureGreedy(ctx context.Context, kind string, report *Report) error {
	greedy, err := c.greedyClient(ctx, kind)
	if err != nil {
		return err
	}
	polite := c.respGenerator(func(buf []byte, id int) []byte {
		key := "polite:" + strconv.Itoa(id/2%politeKeys)
		if id%2 == 0 {
			return respclient.AppendCommand(buf, "SET", key, "value")
		}
		return respclient.AppendCommand(buf, "GET", key)
	})
	if err := errors.Join(greedy.awaitMembers(ctx), polite.awaitMembers(ctx)); err != nil {
		return err
	}
	result := &Neighbour{Kind: kind, GoalMillis: politeGoalMillis}
	c.cfg.Progress("%s: the polite client alone", kind)
	alone, _, err := c.runPolite(ctx, polite, greedy, 0)
	if err != nil {
		return err
	}
	c.cfg.Progress("%s: the polite client beside %d greedy connections", kind, greedyConnections)
	var beside, looped []sample
	if result.Health, err = c.observe(ctx, func() (err error) {
		beside, looped, err = c.runPolite(ctx, polite, greedy, greedyConnections)
		return err
	}); err != nil {
		return err
	}
	result.Alone, result.Beside = tally(alone, 0, c.cfg.Duration, patientTimeout), tally(beside, 0, c.cfg.Duration, patientTimeout)
	result.Missed = len(beside) - tally(beside, 0, c.cfg.Duration, c.cfg.Deadline).Succeeded
	// A slow greedy request may span the measurement, so these count when they end.
	for i := range looped {
		looped[i].due += looped[i].latency
	}
	result.Greedy = tally(looped, c.cfg.Warmup, c.cfg.Duration, patientTimeout)
	report.Greedy = append(report.Greedy, result)
	return nil
}

// runPolite starts some greedy connections, and after the warm-up the polite client.
func (c *cluster) runPolite(ctx context.Context, polite, greedy *generator, connections int) (samples, looped []sample, err error) {
	p, err := polite.openPool(ctx, c.cfg.Connections, politeConnections, true)
	if err != nil {
		return nil, nil, err
	}
	defer p.close()
	pace, err := pacer.New()
	if err != nil {
		return nil, nil, err
	}
	defer pace.Close()
	throttleErr := c.throttled(ctx, func() {
		var looping sync.WaitGroup
		defer looping.Wait()
		looping.Go(func() { looped = greedy.closedLoop(ctx, connections, c.cfg.Warmup+c.cfg.Duration, patientTimeout) })
		sleep(ctx, c.cfg.Warmup)
		samples, err = polite.openLoop(ctx, p, schedule{politeRate, c.cfg.Duration}, patientTimeout, pace)
	})
	return samples, looped, errors.Join(err, throttleErr)
}

// greedyClient loads the entries that a greedy client scans, and returns its generator.
func (c *cluster) greedyClient(ctx context.Context, kind string) (*generator, error) {
	var requests [][]byte
	var err error
	switch kind {
	case greedyKeys:
		requests = append(requests, respclient.AppendCommand(nil, "KEYS", "*"))
		err = loadEntries(ctx, &socketCaller{addr: c.lab.Door("resp", 0), protocol: respProtocol, encode: appendKeys}, loadBatch)
	case greedyCount:
		requests = append(requests, respclient.AppendCommand(nil, "SPACE.COUNT", itemSpace, "WHERE", "price < 10", "ALLOWSCAN"))
		err = c.loadItems(ctx)
	case greedyLarge:
		value := make([]byte, largeBytes)
		for i := range largeKeys {
			_, _ = rand.Read(value) // never fails
			requests = append(requests, respclient.AppendCommand(nil, "SET", "large:"+strconv.Itoa(i), string(value)))
		}
	case greedyScript:
		requests = append(requests, respclient.AppendCommand(nil, "EVAL", countingScript, "0"))
	}
	return c.respGenerator(func(_ []byte, id int) []byte { return requests[id%len(requests)] }), err
}

func appendKeys(buf []byte, batch int) []byte {
	for i := range loadBatch {
		buf = respclient.AppendCommand(buf, "SET", "key:"+strconv.Itoa(batch*loadBatch+i), "value")
	}
	return buf
}

func (c *cluster) loadItems(ctx context.Context) error {
	if _, err := grid.OpenSpace[item](ctx, c.client, itemSpace); err != nil {
		return err
	}
	encode := func(buf []byte, batch int) []byte { return appendItems(buf, batch, loadBatch) }
	if err := c.httpGenerator(func(buf []byte, _ int) []byte { return encode(buf, 0) }).awaitMembers(ctx); err != nil {
		return err
	}
	return loadEntries(ctx, &socketCaller{addr: c.lab.Door("http", 0), protocol: httpProtocol, encode: encode}, 1)
}

// loadEntries writes scannedEntries in batches, each of which has the given number of replies. It closes c.
func loadEntries(ctx context.Context, c *socketCaller, replies int) error {
	defer c.close()
	for batch := range scannedEntries / loadBatch {
		if err := c.exchange(ctx, c.encode(nil, batch), replies, time.Now().Add(setupTimeout)).err(); err != nil {
			return fmt.Errorf("load the entries: %w", err)
		}
	}
	return nil
}
