package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// removalScene is a grid whose ordered sink is paused, so that only the stamps decide the order that it gets.
type removalScene struct {
	*testing.T
	g *grid.Grid
}

const (
	sceneKeys  = 16
	sceneLease = 2*time.Second + 7*time.Millisecond // it ends between two ticks
)

func (s removalScene) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// write writes keys of all partitions, one after another.
func (s removalScene) write(name, prefix string, count int, lease time.Duration) {
	s.Helper()
	def, err := s.g.Describe(s.Context(), name)
	s.check(err)
	for i := range count {
		b := s.g.NewBatch()
		b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: fmt.Appendf(nil, "%s%d", prefix, i), Value: make([]byte, 16<<10), Lease: lease})
		s.check(s.g.Run(s.Context(), b))
		_, err := b.Result(0)
		s.check(err)
	}
}

// An ordered sink gets a removal that no client has asked for after every write that was acknowledged before it.
func TestOrderedSinkGetsExpiryAndEvictionInOrder(t *testing.T) {
	expire := func(by func(removalScene)) func(removalScene) {
		return func(s removalScene) {
			s.write("carts", "cart", sceneKeys, sceneLease)
			s.write("lines", "line", sceneKeys, 0)
			time.Sleep(sceneLease)
			by(s)
		}
	}
	scenes := map[string]func(removalScene){
		"tick":        expire(func(removalScene) { time.Sleep(time.Second) }),
		"other space": expire(func(s removalScene) { s.write(grid.DefaultSpace, "other", 2*sceneKeys, 0) }),
		"transaction": expire(func(s removalScene) {
			s.check(s.g.Transact(s.Context(), func(tx *grid.Tx) (err error) {
				for i := range 2 * sceneKeys {
					err = errors.Join(err, tx.Write(grid.DefaultSpace, grid.Entry{Key: fmt.Append(nil, i)}))
				}
				return err
			}))
		}),
		"claim": func(s removalScene) {
			s.write("carts", "cart", sceneKeys, sceneLease/2)
			for i := range sceneKeys {
				_, err := s.g.Claim(s.Context(), "carts", fmt.Sprint("cart", i), grid.ClaimOptions{Lease: sceneLease})
				s.check(err)
			}
			s.write("lines", "line", sceneKeys, 0)
			time.Sleep(sceneLease)
			s.write(grid.DefaultSpace, "other", 2*sceneKeys, 0)
		},
		"eviction": func(s removalScene) {
			s.write("carts", "cart", 16*sceneKeys, 0)
			s.write("lines", "line", sceneKeys, 0)
			_, err := s.g.AlterSpace(s.Context(), "carts", grid.Alteration{MemoryLimit: new(space.LeastMemoryLimit(s.g.Partitions())), Evict: new(space.EvictRandom)})
			s.check(err)
			time.Sleep(5 * time.Second)
		},
	}
	for name, play := range scenes {
		for _, shape := range []struct{ members, groups int }{{1, 1}, {3, 3}} {
			t.Run(fmt.Sprintf("%s,groups=%d", name, shape.groups), func(t *testing.T) {
				keys := keysInOrder(t, shape.members, shape.groups, play)
				last := 0
				for i, key := range keys {
					if key[:4] == "line" {
						last = i
					}
				}
				for i, key := range keys[:last] {
					if slices.Contains(keys[:i], key) {
						t.Fatalf("%s is removed before %s is written", key, keys[last])
					}
				}
				if removed := len(keys) - 1 - last; removed < sceneKeys {
					t.Errorf("only %d entries were removed", removed)
				}
			})
		}
	}
}

// keysInOrder plays a scene, and returns the keys of the writes and removals as an ordered sink gets them.
func keysInOrder(t *testing.T, members, groups int, play func(removalScene)) []string {
	log := &orderedLog{standings: map[space.PartitionID]datapump.PartitionStanding{}, seen: map[datapump.LetterID]bool{}}
	kind := grid.SinkKind{
		Ordered: func(string) bool { return true },
		Open:    func(context.Context, grid.SinkSettings) (datapump.Sink, error) { return log, nil },
	}
	gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
		s, spaces := removalScene{t, c.Member(0)}, []string{"carts", "lines"}
		for _, name := range spaces {
			_, err := s.g.CreateSpace(t.Context(), space.Definition{Name: name})
			s.check(err)
		}
		s.check(s.g.AddSink(t.Context(), grid.SinkDefinition{Name: "log", Kind: "log", Spaces: spaces, Required: true}))
		s.check(s.g.AlterSink(t.Context(), "log", grid.SinkAlteration{Paused: new(true)}))
		time.Sleep(time.Second) // every leader hears of the sink
		play(s)
		s.check(s.g.AlterSink(t.Context(), "log", grid.SinkAlteration{Paused: new(false)}))
		s.check(s.g.FlushSink(t.Context(), "log"))
	}, gridtest.WithConfig(func(c *grid.Config) {
		c.Partitions, c.Groups, c.Sinks = 6, groups, map[string]grid.SinkKind{"log": kind}
	}))
	return slices.Concat(log.txns...)
}
