package check

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The first letter of a key is its partition.
func step(op ListOp) Step { return Step{ListOp: op, Partition: op.Key[:1], Outcome: Done} }

func put(key string, element int64) Step { return step(add(key, element)) }

func got(key string, elements ...int64) Step { return step(saw(key, elements...)) }

func (s Step) queued() Step {
	s.Queue = true
	return s
}

func (s Step) with(o Outcome) Step {
	s.Outcome = o
	return s
}

func (s Step) answered(length int) Step {
	s.Length = length
	return s
}

func multi(call, ret int64, steps ...Step) Request {
	return Request{Call: call, Return: ret, Isolation: Atomic, Steps: steps}
}

func pipe(call, ret int64, steps ...Step) Request {
	return Request{Call: call, Return: ret, Isolation: Pipelined, Steps: steps}
}

func mget(call, ret int64, steps ...Step) Request {
	return Request{Call: call, Return: ret, Isolation: Unordered, Steps: steps}
}

func refusal(call, ret int64, steps ...Step) Request {
	return Request{Call: call, Return: ret, Isolation: Atomic, Steps: steps, Refusal: true}
}

func numbered(requests []Request) []Request {
	for i := range requests {
		requests[i].Line = i + 1
	}
	return requests
}

// What is not promised, and whatever may have become of an unanswered request, is no anomaly.
func TestAtomicityAllows(t *testing.T) {
	for name, requests := range map[string][]Request{
		"a transaction reads its own writes": {
			multi(1, 2, got("a1"), put("a1", 1).answered(1), got("a1", 1), put("a1", 2).answered(2)), multi(3, 4, got("a1", 1, 2)),
		},
		"others write between the commands of a pipeline": {
			pipe(1, 9, put("a1", 1), got("a1", 1, 2), put("a1", 3)), pipe(1, 9, put("a1", 2)), multi(10, 11, got("a1", 1, 2, 3)),
		},
		"MGET is no snapshot": {
			multi(1, 9, put("a1", 1), put("a2", 2), put("b1", 3)), mget(2, 8, got("a1", 1), got("a2"), got("b1")),
		},
		"a pipeline is no snapshot": {
			multi(1, 9, put("a1", 1), put("a2", 2)), pipe(2, 8, got("a1"), got("a2", 2)),
		},
		"a pipeline has no order across partitions": {
			pipe(1, 9, put("a1", 1), put("b1", 2)), multi(2, 8, got("a1"), got("b1", 2)), multi(10, 11, got("a1", 1)),
		},
		"plain reads that overlap are on either side of a commit": {
			multi(1, 9, put("a1", 1), put("b1", 2)), pipe(2, 4, got("a1", 1)), pipe(3, 5, got("b1")), pipe(10, 11, got("b1", 2)),
		},
		"a queue is empty before a push, and during and after the pop": {
			pipe(1, 3, got("q").queued()), multi(2, 4, put("q", 1).queued(), put("a1", 2)), pipe(5, 8, got("q", 1).queued()),
			pipe(6, 7, got("q").queued()), pipe(9, 10, got("q").queued(), got("a1", 2)),
		},
		"a pop without an answer takes an element": {
			multi(1, 2, put("q", 1).queued()), pipe(3, 4, got("q").queued().with(Unknown)), pipe(5, 6, got("q").queued()),
		},
		"an unknown transaction never takes effect": {
			multi(1, 2, put("a1", 1).with(Unknown), put("b1", 2).with(Unknown)), multi(3, 4, got("a1"), got("b1")),
		},
		"an unknown transaction takes effect late": {
			multi(1, 2, got("a1").with(Unknown), put("a1", 1).with(Unknown), put("b1", 2).with(Unknown)),
			multi(3, 4, got("b1"), put("a1", 3)), multi(5, 6, got("a1", 3, 1), got("b1", 2)),
		},
		"an unknown command is overtaken by the rest of its pipeline": {
			pipe(1, 2, put("a1", 1).with(Unknown), got("a1"), put("a1", 2)), multi(3, 4, got("a1", 2, 1)),
		},
		"a pipeline goes on after a refused command": {
			pipe(1, 2, put("a1", 1).with(Refused), got("a1"), put("a1", 2), got("a1").with(Unknown)), multi(3, 4, got("a1", 2)),
		},
		"a refusal saw a state that existed": {
			multi(1, 9, put("a1", 1), put("a2", 2)), refusal(2, 3, got("a1"), got("a2"), put("a1", 3).with(Refused)),
			refusal(4, 5, got("a1", 1), got("a2", 2)),
		},
	} {
		t.Run(name, func(t *testing.T) {
			if v := Atomicity(numbered(requests)); !v.OK() || len(v.Complaints) > 0 {
				t.Errorf("verdict %+v", v)
			}
		})
	}
}

// Each anomaly is found in a small history, and counted as what it is.
func TestAtomicityFinds(t *testing.T) {
	cycle := AtomicityVerdict{ListVerdict: ListVerdict{Cycles: 1}}
	for name, c := range map[string]struct {
		requests []Request
		want     AtomicityVerdict
		says     string
	}{
		"a transaction is answered in part": {[]Request{
			multi(1, 2, put("a1", 1).with(Refused), put("a2", 2)), multi(3, 4, got("a1"), got("a2", 2)),
		}, AtomicityVerdict{Partial: 1}, "applied in part"},
		"an unknown transaction is applied in part": {[]Request{
			multi(1, 2, put("a1", 1).with(Unknown), put("a2", 2).with(Unknown)), multi(3, 4, got("a1"), got("a2", 2)),
		}, AtomicityVerdict{Partial: 1}, "saw a part"},
		"the missing part of an unknown transaction shows in a later read": {[]Request{
			multi(1, 2, put("a1", 1).with(Unknown), put("b1", 2).with(Unknown)), multi(3, 4, got("b1", 2)), multi(5, 6, got("a1")),
		}, cycle, "over all partitions"},
		"a refused transaction is applied": {[]Request{
			multi(1, 2, put("a1", 1).with(Refused)), pipe(3, 4, got("a1", 1)),
		}, AtomicityVerdict{ListVerdict: ListVerdict{Phantom: 1}}, "nobody appended"},
		"a pipeline misses its own write": {[]Request{
			pipe(1, 2, put("a1", 1), got("a1")), multi(3, 4, got("a1", 1)),
		}, AtomicityVerdict{MissedWrites: 1}, "missed its own write"},
		"a transaction misses its own write": {[]Request{
			multi(1, 2, put("a1", 1), got("a1")), multi(3, 4, got("a1", 1)),
		}, AtomicityVerdict{MissedWrites: 1}, "missed its own write"},
		"a pipeline reads its own later write": {[]Request{
			pipe(1, 2, got("a1", 1), put("a1", 1)),
		}, AtomicityVerdict{Reordered: 1}, "later write"},
		"a pipeline reorders writes to one key": {[]Request{
			pipe(1, 2, put("a1", 1), put("a1", 2)), multi(3, 4, got("a1", 2, 1)),
		}, AtomicityVerdict{Reordered: 1}, "reordered"},
		"a pipeline reorders writes to one partition": {[]Request{
			pipe(1, 9, put("a1", 1), put("b1", 3), put("a2", 2)), multi(2, 8, got("a1"), got("a2", 2)), multi(10, 11, got("a1", 1)),
		}, cycle, "in partition a"},
		"the reads of a pipeline go back in time": {[]Request{
			pipe(1, 9, put("a1", 1)), pipe(2, 8, got("a1", 1), got("a1")),
		}, cycle, "in partition a"},
		"a refusal saw a part of a transaction": {[]Request{
			multi(1, 9, put("a1", 1), put("a2", 2)), refusal(2, 8, got("a1"), got("a2", 2)),
		}, AtomicityVerdict{FalseRefusals: 1}, "never existed"},
		"a refusal saw the second of two writes without the first": {[]Request{
			pipe(2, 3, put("a1", 1)), pipe(4, 5, put("a2", 2)), refusal(1, 9, got("a1"), got("a2", 2)),
		}, cycle, "in partition a"},
		"a refusal leaves its write": {[]Request{
			refusal(1, 2, got("a1"), put("a1", 1).with(Refused)), pipe(3, 4, got("a1", 1)),
		}, AtomicityVerdict{ListVerdict: ListVerdict{Phantom: 1}}, "nobody appended"},
		"write skew across partitions": {[]Request{
			multi(1, 9, got("a1"), put("b1", 1)), multi(1, 9, got("b1"), put("a1", 2)), mget(10, 11, got("a1", 2), got("b1", 1)),
		}, cycle, "over all partitions"},
		"plain reads see a commit partition by partition": {[]Request{
			multi(1, 9, put("a1", 1), put("b1", 2)), pipe(2, 3, got("a1", 1)), pipe(4, 5, got("b1")), pipe(10, 11, got("b1", 2)),
		}, cycle, "over all partitions"},
		"a read after a pop misses the rest of the transaction": {[]Request{
			multi(1, 9, put("q", 1).queued(), put("a1", 2)), pipe(2, 3, got("q", 1).queued()), pipe(4, 5, got("a1")),
		}, cycle, "over all partitions"},
		"a pop after a read misses the rest of the transaction": {[]Request{
			multi(1, 9, put("q", 1).queued(), put("a1", 2)), pipe(2, 3, got("a1", 2)), pipe(4, 5, got("q").queued()),
			pipe(6, 7, got("q", 1).queued()),
		}, cycle, "over all partitions"},
		"an element is popped twice": {[]Request{
			multi(1, 2, put("q", 1).queued()), pipe(3, 4, got("q", 1).queued()), pipe(3, 4, got("q", 1).queued()),
		}, AtomicityVerdict{ListVerdict: ListVerdict{Duplicated: 1}}, "popped twice"},
		"a refused push is popped": {[]Request{
			multi(1, 2, put("q", 1).queued().with(Refused)), pipe(3, 4, got("q", 1).queued()),
		}, AtomicityVerdict{ListVerdict: ListVerdict{Phantom: 1}}, "nobody appended"},
		"a plain read is stale": {[]Request{
			multi(1, 2, put("a1", 1), put("b1", 2)), mget(3, 4, got("a1")), multi(5, 6, got("a1", 1), got("b1", 2)),
		}, cycle, "in partition a"},
		"an acknowledged write is lost": {[]Request{
			pipe(1, 2, put("a1", 1)), multi(3, 4, got("a1")),
		}, AtomicityVerdict{ListVerdict: ListVerdict{Lost: 1}}, "is not in list"},
		"a retried write is applied twice": {[]Request{
			pipe(1, 2, put("a1", 1)), multi(3, 4, got("a1", 1, 1)),
		}, AtomicityVerdict{ListVerdict: ListVerdict{Duplicated: 1}}, "twice"},
		"an append is answered with another length": {[]Request{
			pipe(1, 2, put("a1", 1).answered(2)), multi(3, 4, got("a1", 1)),
		}, AtomicityVerdict{Misplaced: 1}, "length 2"},
	} {
		t.Run(name, func(t *testing.T) {
			v := Atomicity(numbered(c.requests))
			if v.OK() || len(v.Complaints) != 1 || !strings.Contains(v.Complaints[0], c.says) {
				t.Errorf("ok %v with complaints %q, want one with %q", v.OK(), v.Complaints, c.says)
			}
			if v.Txns, v.Unread, v.Complaints = 0, 0, nil; !reflect.DeepEqual(v, c.want) {
				t.Errorf("verdict %+v, want %+v", v, c.want)
			}
		})
	}
}

// A serial execution raises no alarm, however its requests overlap and whichever answers are lost.
func TestAtomicityOfSerialHistories(t *testing.T) {
	keys := []string{"a1", "a2", "b1", "b2"}
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		state := map[string][]int64{}
		var requests []Request
		for i := range int64(50) {
			r := Request{Call: 10*i - rng.Int64N(40), Return: 10*i + rng.Int64N(40), Isolation: Isolation(rng.IntN(3))}
			outcome := []Outcome{Done, Done, Done, Unknown, Refused}[rng.IntN(5)]
			applied := outcome == Done || outcome == Unknown && rng.IntN(2) == 0
			if outcome == Unknown {
				r.Return = r.Call // the client gave up before it took effect
			}
			for j := range 1 + rng.Int64N(4) {
				key := keys[rng.IntN(len(keys))]
				s := got(key, slices.Clone(state[key])...)
				if rng.IntN(2) == 0 {
					if s = put(key, 10*i+j+1); applied {
						state[key] = append(state[key], s.Element)
					}
				}
				r.Steps = append(r.Steps, s.with(outcome))
			}
			requests = append(requests, r)
		}
		if v := Atomicity(numbered(requests)); !v.OK() {
			t.Fatalf("seed %d: %+v", seed, v)
		}
	}
}
