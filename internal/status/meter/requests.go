package meter

import (
	"sync"
	"sync/atomic"
	"time"
)

// The ports on which requests arrive: the values of the metric label "door".
const (
	HTTP   = "http"
	RESP   = "resp"
	Member = "member" // the port for Go programs and the command line
	// Embedded is no port. It stands for application code inside a member.
	Embedded = "embedded"
)

// Results that describe the health of the grid rather than the request. Every result is the name of
// an error code of the HTTP port, in lower case.
const (
	OK            = "ok"
	Unavailable   = "unavailable"
	Indeterminate = "indeterminate"
	Full          = "full"
	Internal      = "internal"
)

// Key identifies an operation on a port (Door). Both strings must come from the program, never from
// a client, because nothing else bounds their cardinality.
type Key struct{ Door, Op string }

// Requests counts requests by port, operation and result.
type Requests struct {
	ops sync.Map // of Key to *Op
}

// Op returns the counters of an operation on a port.
func (r *Requests) Op(port, op string) *Op { return made[Op](&r.ops, Key{port, op}) }

// Op counts the requests for one operation on one port.
type Op struct {
	Times    Histogram
	ok       atomic.Uint64
	failures sync.Map // of result to *atomic.Uint64
}

// Add counts n requests that took the same time and have the same result.
func (o *Op) Add(n int, result string, took time.Duration) {
	o.Times.Add(n, took)
	o.Count(n, result)
}

// Count counts the result of n requests, whose times the caller adds by itself.
func (o *Op) Count(n int, result string) {
	if result == OK {
		o.ok.Add(uint64(n))
		return
	}
	made[atomic.Uint64](&o.failures, result).Add(uint64(n))
}

// made returns what a map has under a key, which is a new zero value the first time.
func made[V any, K comparable](m *sync.Map, key K) *V {
	v, ok := m.Load(key)
	if !ok {
		v, _ = m.LoadOrStore(key, new(V))
	}
	return v.(*V)
}

// Reading is what an Op has counted.
type Reading struct {
	Times   Times
	Results map[string]uint64
}

// Read returns the operations that have been asked for at least once. The caller owns the result.
func (r *Requests) Read() map[Key]Reading {
	all := map[Key]Reading{}
	for key, v := range r.ops.Range {
		op := v.(*Op)
		x := Reading{Times: op.Times.Read(), Results: map[string]uint64{}}
		if n := op.ok.Load(); n > 0 {
			x.Results[OK] = n
		}
		for result, n := range op.failures.Range {
			x.Results[result.(string)] = n.(*atomic.Uint64).Load()
		}
		if len(x.Results) > 0 {
			all[key.(Key)] = x
		}
	}
	return all
}
