package router

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// echo is a leader in which the value of each key is the key itself.
type echo struct {
	countingMember
	most int // answers per request
}

func (s *echo) Read(ctx context.Context, _ control.GroupID, _ rpc.Level, gets []rpc.Get) ([]rpc.Found, error) {
	var keys []string
	for _, get := range gets {
		keys = append(keys, string(get.Key))
	}
	s.mu.Lock()
	request := len(s.requests)
	s.requests = append(s.requests, keys)
	s.mu.Unlock()
	s.before(ctx, request, nil)
	if ctx.Err() != nil {
		return nil, rpc.ErrUnavailable
	}
	var found []rpc.Found
	for _, get := range gets[:min(s.most, len(gets))] {
		found = append(found, rpc.Found{Entry: space.Entry{Key: get.Key, Value: bytes.Clone(get.Key)}})
	}
	return found, nil
}

// A read that arrives while a request is in flight joins the next request, never the current one,
// whose answer could be stale for it. A read that gets no answer there is retried alone.
func TestReadersShareARequest(t *testing.T) {
	for name, c := range map[string]struct {
		most   int
		leaves string
		want   [][]string
	}{
		"together":           {9, "", [][]string{{"a"}, {"b", "c", "d"}}},
		"the answer is cut":  {2, "", [][]string{{"a"}, {"b", "c", "d"}, {"d"}}},
		"one leaves in line": {9, "b", [][]string{{"a"}, {"c", "d"}}},
		"the carrier leaves": {9, "a", [][]string{{"a"}, {"b", "c", "d"}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				open, before := gate()
				s := &echo{countingMember: countingMember{before: before}, most: c.most}
				r := NewRouter(RouterConfig{Topology: onlyC{}, Self: "c", Local: s})
				defer r.Close()
				leaving, leave := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				for _, key := range []string{"a", "b", "c", "d"} {
					wg.Go(func() {
						l := &Lookup{Get: rpc.Get{Space: 1, Key: []byte(key)}}
						if key == c.leaves {
							if r.Read(leaving, rpc.Linearizable, []*Lookup{l}); !errors.Is(l.Err, rpc.ErrUnavailable) {
								t.Errorf("%s has left with %v", key, l.Err)
							}
						} else if r.Read(t.Context(), rpc.Linearizable, []*Lookup{l}); l.Err != nil || string(l.Found.Entry.Value) != key {
							t.Errorf("%s: %q, %v", key, l.Found.Entry.Value, l.Err)
						}
					})
					synctest.Wait()
				}
				leave()
				synctest.Wait()
				open()
				wg.Wait()
				expectRequests(t, &s.countingMember, c.want...)
			})
		})
	}
}

func (*echo) Await(context.Context, control.GroupID) error { return nil }
