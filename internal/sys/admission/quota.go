package admission

import (
	"context"
	"maps"
	"time"
)

const (
	// AnyClient is the name of the quota for each client that has none of its own.
	AnyClient = "*"
	// quotaBurst is for how long an idle client saves up its rates.
	quotaBurst = time.Second
	// maxQuotaWait is how long a request waits for its client's rates, unless it is patient.
	maxQuotaWait = time.Second
)

// Quota limits one client at one member. A zero field sets no limit.
type Quota struct {
	// Requests is the commands per second, and Bytes the bytes of requests per second.
	Requests, Bytes int64
	// Connections limits the connections that [Gate.Connect] counts.
	Connections int
	// Timeout is how long the client waits for an answer. It is the deadline of requests that have no earlier one.
	Timeout time.Duration
}

// quotaTable holds the quotas and what clients have used of them.
type quotaTable struct {
	byClient    map[string]Quota
	rates       map[string]rateUse
	sweepAt     int // the size of rates at which idle clients are removed
	connections map[string]int
}

// rateUse is the generic cell rate algorithm: each time says when the client's earlier requests are paid for.
type rateUse struct{ requests, bytes time.Time }

func (t *quotaTable) of(client string) Quota {
	if q, ok := t.byClient[client]; ok {
		return q
	}
	return t.byClient[AnyClient]
}

// reserve charges a request and returns how long it must wait. If that is more than most, nothing is charged.
func (t *quotaTable) reserve(r *Request, q Quota, now time.Time, most time.Duration) (wait time.Duration, ok bool) {
	if q.Requests == 0 && q.Bytes == 0 {
		return 0, true
	}
	use := t.rates[r.Client]
	charge := func(paid *time.Time, amount int, rate int64) {
		if rate == 0 {
			return
		}
		if full := now.Add(-quotaBurst); paid.Before(full) {
			*paid = full
		}
		wait = max(wait, paid.Sub(now))
		*paid = paid.Add(time.Duration(amount) * time.Second / time.Duration(rate))
	}
	charge(&use.requests, max(1, r.Commands), q.Requests)
	charge(&use.bytes, r.Bytes, q.Bytes)
	if wait > most {
		return 0, false
	}
	if t.rates[r.Client] = use; len(t.rates) > t.sweepAt {
		maps.DeleteFunc(t.rates, func(_ string, u rateUse) bool {
			return now.Sub(u.requests) > quotaBurst && now.Sub(u.bytes) > quotaBurst
		})
		t.sweepAt = max(maxClients, 2*len(t.rates))
	}
	return wait, true
}

// SetQuotas sets the quotas by client, and keeps the map. Call it once, when the member starts.
func (g *Gate) SetQuotas(byClient map[string]Quota) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.quotas = quotaTable{byClient: byClient, rates: map[string]rateUse{}, connections: map[string]int{}}
	g.setThresholdLocked()
}

// awaitQuota delays a request until its client's rates allow it. It returns for how long the request may wait in all.
func (g *Gate) awaitQuota(ctx context.Context, r *Request, now time.Time) (patience time.Duration, err error) {
	patience = patienceOf(ctx, now)
	if r.Relayed {
		return patience, nil
	}
	g.mu.Lock()
	q := g.mu.quotas.of(r.Client)
	if q.Timeout > 0 {
		patience = min(patience, waitFor(q.Timeout)-r.Age)
	}
	most := max(0, min(patience, maxQuotaWait))
	switch {
	case r.NoWait:
		most = 0
	case r.Patient:
		most = 1<<63 - 1
	}
	wait, ok := g.mu.quotas.reserve(r, q, now, most)
	if !ok && !r.NoWait {
		g.mu.stats.overQuota++
	}
	g.mu.Unlock()
	if ok && wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
			ok = false
		}
	}
	if !ok {
		return 0, ErrQuota
	}
	return patience, nil
}

// Connect counts a connection of a client until disconnect is called. It fails with ErrQuota if there are too many.
func (g *Gate) Connect(client string) (disconnect func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	t := &g.mu.quotas
	switch most := t.of(client).Connections; {
	case most == 0:
		return func() {}, nil
	case t.connections[client] >= most:
		g.mu.stats.overQuota++
		return nil, ErrQuota
	}
	t.connections[client]++
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if t.connections[client]--; t.connections[client] == 0 {
			delete(t.connections, client)
		}
	}, nil
}
