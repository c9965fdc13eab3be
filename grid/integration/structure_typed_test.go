package integration_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

type freight struct {
	To     string `grid:"to"`
	Weight int    `grid:"weight"`
}

// printsAs returns a function that compares a result, as text, with what it should be. An error is
// compared by its beginning.
func printsAs[T any](v T, err error) func(*testing.T, string) {
	return func(t *testing.T, want string) {
		t.Helper()
		if err != nil && (!strings.HasPrefix(want, "space: ") || !strings.HasPrefix(err.Error(), want)) || err == nil && fmt.Sprint(v) != want {
			t.Errorf("got %v, %v, want %s", v, err, want)
		}
	}
}

func allYielded[T any](all iter.Seq2[T, error]) (values []T, failed error) {
	for v, err := range all {
		values, failed = append(values, v), errors.Join(failed, err)
	}
	return values, failed
}

// exerciseStructures calls every method, with keys under a tag, and leaves nothing but the set.
func exerciseStructures(ctx context.Context, t *testing.T, g *grid.Grid, tx *grid.Tx, tag string) {
	const absent = "space: not found"
	l := grid.ListOf[int](g, grid.DefaultSpace, tag+"list").In(tx)
	back := l.Reversed()
	printsAs(l.TryPop(ctx))(t, absent)
	printsAs(l.Push(ctx, 3, 4, 3, 5))(t, "4")
	printsAs(back.Push(ctx, 2, 1))(t, "6")
	printsAs(back.Remove(ctx, 3))(t, "true")
	printsAs(0, back.Set(ctx, 0, 9))(t, "0")
	printsAs(0, l.Set(ctx, 5, 9))(t, "space: out of range")
	printsAs(allYielded(back.All(ctx)))(t, "[9 4 3 2 1]")
	printsAs(back.At(ctx, 1))(t, "4")
	printsAs(l.At(ctx, 5))(t, absent)
	printsAs(l.At(ctx, -6))(t, absent)
	printsAs(0, back.Trim(ctx, 0, 3))(t, "0")
	printsAs(l.Pop(ctx))(t, "2")
	printsAs(back.Pop(ctx))(t, "9")
	printsAs(l.Len(ctx))(t, "2")

	s := grid.SetOf[freight](g, grid.DefaultSpace, tag+"set").In(tx)
	printsAs(s.Add(ctx, freight{"a", 1}, freight{"a", 1}, freight{"b", 2}))(t, "2")
	printsAs(s.Remove(ctx, freight{"b", 2}, freight{}))(t, "1")
	printsAs(s.Contains(ctx, freight{"b", 2}))(t, "false")
	printsAs(s.TryPop(ctx))(t, "{a 1}")
	printsAs(s.Add(ctx, freight{"c", 3}))(t, "1")
	printsAs(allYielded(s.All(ctx)))(t, "[{c 3}]")
	printsAs(grid.ListOf[int](g, grid.DefaultSpace, tag+"set").In(tx).Len(ctx))(t, "space: wrong kind")

	z := grid.SortedOf[string](g, grid.DefaultSpace, tag+"sorted").In(tx)
	for i, name := range []string{"a", "b", "c", "d", "e"} {
		printsAs(z.Put(ctx, name, float64(i)))(t, "true")
	}
	printsAs(z.Put(ctx, "a", math.NaN()))(t, "space: invalid")
	printsAs(z.Add(ctx, "a", 2.5))(t, "2.5")
	printsAs(z.Score(ctx, "x"))(t, absent)
	printsAs(z.Reversed().Rank(ctx, "c"))(t, "3")
	printsAs(allYielded(z.Reversed().Range(ctx, 2, 3)))(t, "[{d 3} {a 2.5} {c 2}]")
	printsAs(z.RemoveRange(ctx, 2, 2.5))(t, "2")
	printsAs(z.Reversed().Pop(ctx))(t, "{e 4}")
	printsAs(z.TryPop(ctx))(t, "{b 1}")
	printsAs(z.Remove(ctx, "d"))(t, "1")
	printsAs(0, z.Renew(ctx, time.Hour))(t, absent)

	m := grid.MapOf[[]byte](g, grid.DefaultSpace, tag+"map").In(tx)
	printsAs(m.Put(ctx, "a", []byte{1}))(t, "true")
	printsAs(m.Put(ctx, "a", []byte{2}))(t, "false")
	printsAs(m.Put(ctx, "b", nil))(t, "true")
	printsAs(m.Remove(ctx, "b", "c"))(t, "1")
	if v, err := m.Get(ctx, "a"); err == nil {
		v[0] = 7 // it is the caller's
	}
	printsAs(allYielded(m.All(ctx)))(t, "[{a [2]}]")
	printsAs(0, m.Renew(ctx, time.Hour))(t, "0")

	events := grid.StreamOf[freight](g, grid.DefaultSpace, tag+"stream").In(tx)
	printsAs(events.Pending(ctx, "g"))(t, absent)
	first, err := events.Append(ctx, freight{"a", 1})
	printsAs(0, errors.Join(err, events.CreateGroup(ctx, "g", first), events.CreateGroup(ctx, "g", grid.StreamID{})))(t, "0")
	second, err := events.Append(ctx, freight{"b", 2})
	printsAs(0, err)(t, "0")
	printsAs(events.LastID(ctx))(t, second.String())
	printsAs(allYielded(events.Range(ctx, first)))(t, fmt.Sprintf("[{%v {b 2}}]", second))
	for e, err := range events.Consume(ctx, "g", "c", grid.ConsumeOptions{}) {
		printsAs(e.Value, err)(t, "{b 2}")
		break
	}
	printsAs(events.Pending(ctx, "g"))(t, "1")
	printsAs(events.Ack(ctx, "g", first, second))(t, "1")
	printsAs(events.Trim(ctx, 1))(t, "1")
	printsAs(0, events.DropGroup(ctx, "g"))(t, "0")
	printsAs(allYielded(events.Consume(ctx, "g", "c", grid.ConsumeOptions{})))(t, absent)

	printsAs(0, errors.Join(l.Delete(ctx), z.Delete(ctx), m.Delete(ctx), events.Delete(ctx)))(t, "0")
	printsAs(l.Len(ctx))(t, "0")
}

type exerciseHandler struct{ t *testing.T }

func (h exerciseHandler) Serve(ctx context.Context, tx *grid.Txn, _ []byte) ([]byte, error) {
	exerciseStructures(ctx, h.t, nil, tx.Tx, "{handler}")
	return nil, nil
}

// Every method has the same result on a member, on a client, in a transaction over several
// partitions and in a handler. An aborted transaction leaves nothing.
func TestTypedStructuresAgreeEverywhere(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, client, abort := t.Context(), c.Dial(), errors.New("abort")
		exerciseStructures(ctx, t, c.Member(0), nil, "member")
		exerciseStructures(ctx, t, client, nil, "client")
		for tag, outcome := range map[string]error{"committed": nil, "aborted": abort} {
			if err := client.Transact(ctx, func(tx *grid.Tx) error {
				exerciseStructures(ctx, t, client, tx, tag)
				return outcome
			}); !errors.Is(err, outcome) {
				t.Errorf("%s: %v", tag, err)
			}
		}
		for i := range 3 {
			must(t, c.Member(i).Handle("unit", "exercise", exerciseHandler{t}))
		}
		printsAs(client.Call(ctx, "unit", "exercise", []byte("handler"), nil))(t, "[]")
		for tag, want := range map[string]string{"committed": "[{c 3}]", "{handler}": "[{c 3}]", "aborted": "[]"} {
			printsAs(allYielded(grid.SetOf[freight](client, grid.DefaultSpace, tag+"set").All(ctx)))(t, want)
		}
	}, groupstest.PerMember)
}

// emptiedMeanwhile is a handler that refuses a list which exists without elements. Its first run calls between
// after it has read the list's entry.
type emptiedMeanwhile struct {
	list    grid.List[int]
	between func()
}

func (h emptiedMeanwhile) Serve(ctx context.Context, tx *grid.Txn, _ []byte) ([]byte, error) {
	if _, err := tx.Read(grid.DefaultSpace, tx.Key()); errors.Is(err, grid.ErrNotFound) {
		return []byte("absent"), nil
	}
	h.between()
	if n, err := h.list.In(tx.Tx).Len(ctx); err != nil || n > 0 {
		return []byte("filled"), err
	}
	return nil, errors.New("an empty list exists")
}

// A handler's refusal never rests on the entry of one version of a structure and the elements of another.
func TestNoRefusalRestsOnATornStructure(t *testing.T) {
	g, ctx := open(t, grid.Config{Partitions: 1})
	list := grid.ListOf[int](g, grid.DefaultSpace, "list")
	printsAs(list.Push(ctx, 1))(t, "1")
	must(t, g.Handle("unit", "look", emptiedMeanwhile{list, func() {
		if err := list.Delete(ctx); err != nil {
			t.Error(err)
		}
	}}))
	if answer, err := g.Call(ctx, "unit", "look", []byte("list"), nil); string(answer) != "absent" {
		t.Errorf("%q, %v", answer, err)
	}
}

// While elements come and go between its pages, an iterator yields each one that stays exactly once,
// and in order where there is one. The scores have long runs of ties.
func TestStructureIteratorsSurviveWrites(t *testing.T) {
	g, ctx := open(t, grid.Config{Partitions: 1})
	const n = 1500
	stays, draw := func(v int) bool { return v%3 == 0 }, rand.New(rand.NewPCG(1, 2))
	check := func(name string, all iter.Seq2[int, error], direction int, change func(v int)) {
		var seen []int
		for v, err := range all {
			must(t, err)
			if stays(v) {
				seen = append(seen, v)
			}
			if change(v); len(seen) > n {
				break
			}
		}
		if direction == 0 {
			slices.Sort(seen)
		} else if direction < 0 {
			slices.Reverse(seen)
		}
		if !slices.IsSorted(seen) || len(seen) != n/3 || len(slices.Compact(seen)) != n/3 {
			t.Errorf("%s: %d of %d elements: %v", name, len(seen), n/3, seen)
		}
	}
	values := make([]int, n)
	for i := range values {
		values[i] = 3000 + i // of equal length, so that their texts sort as they do
	}
	l, s := grid.ListOf[int](g, grid.DefaultSpace, "list"), grid.SetOf[int](g, grid.DefaultSpace, "set")
	printsAs(l.Push(ctx, values...))(t, "1500")
	check("list", l.All(ctx), 1, func(int) { l.TryPop(ctx) })
	printsAs(s.Add(ctx, values...))(t, "1500")
	check("set", s.All(ctx), 0, func(v int) { s.Remove(ctx, v) })

	for _, direction := range []int{1, -1} {
		for _, removes := range []bool{false, true} {
			z := grid.SortedOf[int](g, grid.DefaultSpace, fmt.Sprint(direction, removes))
			if direction < 0 {
				z = z.Reversed()
			}
			for _, v := range values {
				if removes || stays(v) {
					printsAs(z.Put(ctx, v, float64(v/1000)))(t, "true")
				}
			}
			members := func(yield func(int, error) bool) {
				for m, err := range z.All(ctx) {
					if !yield(m.Value, err) {
						return
					}
				}
			}
			check(fmt.Sprint("sorted ", direction, removes), members, direction, func(v int) {
				if other := values[draw.IntN(n)]; removes {
					z.Remove(ctx, v)
				} else if !stays(other) {
					z.Put(ctx, other, float64(other/1000))
				}
			})
		}
	}
}

// Blocked consumers on members and clients get every element of a list once and in order, while its
// leader is killed. Some move theirs to a set in a transaction. Follow gets every entry of a stream.
func TestBlockedPopsGetEveryElementOnce(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const n = 200
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		leader, client := c.Leader("q"), c.Dial()
		queue, done := grid.ListOf[int](client, grid.DefaultSpace, "q"), grid.SetOf[int](client, grid.DefaultSpace, "done")
		log := grid.StreamOf[int](client, grid.DefaultSpace, "{q}log")
		finish := func(set grid.HashSet[int], v int) error {
			_, err := set.Add(t.Context(), v)
			return err
		}
		var consumers, follower sync.WaitGroup
		popped := make(chan int, 2*n)
		for i := range 6 {
			g := []*grid.Grid{client, c.Member((leader + 1) % 3), c.Member((leader + 2) % 3)}[i%3]
			consumers.Go(func() {
				for last := -1; ; {
					v, err := grid.ListOf[int](g, grid.DefaultSpace, "q").Pop(ctx)
					if errors.Is(err, context.Canceled) {
						return
					}
					if err = errors.Join(err, finish(done, v)); err != nil || v <= last {
						t.Errorf("popped %d after %d: %v", v, last, err)
						return
					}
					popped <- v
					last = v
				}
			})
		}
		consumers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				var v int
				if err := client.Transact(t.Context(), func(tx *grid.Tx) (err error) {
					if v, err = queue.In(tx).Pop(ctx); err != nil {
						return err
					}
					return finish(done.In(tx), v)
				}); err == nil {
					popped <- v
				} else if !errors.Is(err, grid.ErrNotFound) {
					t.Error(err)
				}
			}
		})
		follower.Go(func() {
			next := 0
			for e, err := range log.Follow(ctx, grid.StreamID{}) {
				printsAs(e.Value, err)(t, fmt.Sprint(next))
				if next += 20; next == n {
					return
				}
			}
		})
		for v := 0; v < n; v += 20 {
			batch := make([]int, 20)
			for i := range batch {
				batch[i] = v + i
			}
			_, err := queue.Push(ctx, batch...)
			_, failed := log.Append(ctx, v)
			if must(t, errors.Join(err, failed)); v == n/2 {
				c.Kill(leader)
			}
			time.Sleep(10 * time.Millisecond)
		}
		c.Await("all are popped", func() bool { return len(popped) >= n })
		follower.Wait()
		stop()
		consumers.Wait()
		printsAs(len(popped), nil)(t, "200")
		printsAs(done.Len(t.Context()))(t, "200")
	}, groupstest.PerMember)
}

// A group's consumers share the entries while the leader is killed, and take over those of a consumer
// that has stopped without an Ack, but not before their time.
func TestConsumersTakeOverPendingEntries(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		s, o := grid.StreamOf[int](c.Dial(), grid.DefaultSpace, "s"), grid.ConsumeOptions{Batch: 3, RedeliverAfter: 8 * time.Second}
		must(t, s.CreateGroup(ctx, "g", grid.StreamID{}))
		add := func(from, to int) {
			for v := from; v < to; v++ {
				_, err := s.Append(ctx, v)
				must(t, err)
			}
		}
		add(0, 10)
		for range s.Consume(ctx, "g", "quitter", o) {
			break
		}
		began, acked := time.Now(), make(chan int, 100)
		var wg sync.WaitGroup
		for _, name := range []string{"ann", "bob"} {
			wg.Go(func() {
				for e, err := range s.Consume(ctx, "g", name, o) {
					if errors.Is(err, context.Canceled) {
						return
					}
					if late := time.Since(began) > 7*time.Second; err != nil || late != (e.Value < 3) {
						t.Errorf("%s got %v after %v: %v", name, e, time.Since(began), err)
					}
					printsAs(s.Ack(t.Context(), "g", e.ID))(t, "1")
					acked <- e.Value
				}
			})
		}
		c.Kill(c.Leader("s"))
		add(10, 20)
		c.Await("all are acknowledged", func() bool { return len(acked) >= 20 })
		stop()
		wg.Wait()
		printsAs(len(acked), nil)(t, "20")
		printsAs(s.Pending(t.Context(), "g"))(t, "0")
	}, gridtest.WithConfig(func(c *grid.Config) { c.Partitions, c.Groups = 2, 1 }))
}

// An element that does not fit its Go type is neither misread nor lost, and a blocked Pop ends with its handle.
func TestUnfitElementsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ctx := open(t, grid.Config{Partitions: 1})
		printsAs(grid.ListOf[string](g, grid.DefaultSpace, "l").Push(ctx, "300", "5"))(t, "2")
		numbers := grid.ListOf[int8](g, grid.DefaultSpace, "l")
		if all, err := allYielded(numbers.All(ctx)); !errors.Is(err, grid.ErrWrongKind) || !slices.Equal(all, []int8{0, 5}) {
			t.Errorf("%v, %v", all, err)
		}
		printsAs(grid.ListOf[freight](g, grid.DefaultSpace, "l").At(ctx, 1))(t, "space: wrong kind")
		_, err := numbers.Pop(ctx)
		if unfit, ok := errors.AsType[*grid.UnfitError](err); !ok || string(unfit.Value) != "300" {
			t.Errorf("a pop of an unfit element: %v", err)
		}
		printsAs(numbers.Pop(ctx))(t, "5")
		time.AfterFunc(time.Second, func() { g.Close() })
		if _, err := numbers.Pop(ctx); !errors.Is(err, grid.ErrClosed) {
			t.Errorf("a pop on a closed handle: %v", err)
		}
	})
}

// In a secured grid a structure takes the rights of its key, on a member and over a connection, and
// a blocked Pop gets nothing once its right is revoked.
func TestTypedStructuresCheckRights(t *testing.T) {
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	const rules = "take:default:jobs*"
	token := accesstest.Add(t, g, "worker", rules+" read:default:news*")
	client, err := grid.DialWith(t.Context(), grid.Login{CAFile: ca, Token: token}.Dial, g.Node().Addr())
	must(t, err)
	defer client.Close()
	who, err := g.Gate().Login(t.Context(), "", token, access.Origin{})
	must(t, err)
	user, blocked := access.With(t.Context(), who), make(chan error)
	for h, ctx := range map[*grid.Grid]context.Context{client: t.Context(), g: user} {
		for key, want := range map[string]string{"jobs": "len pop", "news": "len", "secret": ""} {
			_, err := grid.ListOf[string](g, grid.DefaultSpace, key).Push(t.Context(), "x")
			must(t, err)
			l := grid.ListOf[string](h, grid.DefaultSpace, key)
			var allowed []string
			note := func(what string, err error) {
				if !errors.Is(err, grid.ErrDenied) {
					must(t, err)
					allowed = append(allowed, what)
				}
			}
			_, err = l.Len(ctx)
			note("len", err)
			_, err = l.Pop(ctx)
			note("pop", err)
			_, err = l.Push(ctx, "y")
			note("push", err)
			printsAs(strings.Join(allowed, " "), nil)(t, want)
		}
	}
	go func() {
		_, err := grid.ListOf[string](g, grid.DefaultSpace, "jobs").Pop(user)
		blocked <- err
	}()
	accesstest.Revoke(t, g, "worker", rules)
	printsAs(grid.ListOf[string](g, grid.DefaultSpace, "jobs").Push(t.Context(), "x"))(t, "1")
	if err := <-blocked; !errors.Is(err, grid.ErrDenied) {
		t.Errorf("a pop after the revocation: %v", err)
	}
}
