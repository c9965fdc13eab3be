package examples

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// A session lasts while it is used, and ends a minute after its last use.
func TestSessionRecipe(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)

		type Session struct {
			Token string `grid:"token,key"`
			User  string `grid:"user,index"`
		}
		sessions, err := grid.OpenSpaceWith[Session](ctx, g, "sessions", grid.SpaceOptions{Lease: time.Minute})
		if err != nil {
			t.Fatal(err)
		}

		logIn := func(user string) (token string, err error) {
			token = rand.Text()
			_, err = sessions.Write(ctx, Session{Token: token, User: user})
			return token, err
		}
		use := func(token string) (Session, error) {
			if _, err := sessions.Renew(ctx, token, 0); err != nil { // 0: the space's lease
				return Session{}, err // ErrNotFound once it has expired
			}
			return sessions.Read(ctx, token)
		}

		token := must(logIn("ann"))
		for i, want := range []error{nil, nil, grid.ErrNotFound} {
			time.Sleep(time.Duration(45+10*i) * time.Second)
			if _, err := use(token); !errors.Is(err, want) {
				t.Errorf("use %d: %v, want %v", i, err, want)
			}
		}
	})
}

// A leaderboard keeps each player's best score, and ranks it.
func Example_leaderboard() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		type Score struct {
			Player string `grid:"player,key"`
			Points int    `grid:"points,ordered"`
		}
		scores := must(grid.OpenSpace[Score](ctx, g, "scores"))
		for _, s := range []Score{{"ann", 70}, {"bob", 90}, {"eve", 60}} {
			must(scores.Write(ctx, s))
		}

		mine, err := scores.Change(ctx, "ann", grid.OrCreate(), grid.Highest("points", 65))
		if err != nil {
			return err
		}
		ahead, err := scores.Count(ctx, grid.Where("points > ?", mine.Value.Points))
		if err != nil {
			return err
		}
		top, err := scores.QueryPage(ctx, nil, grid.QueryOptions{OrderBy: "-points", Limit: 10})
		fmt.Println("rank", ahead+1, "of", top.Values)
		return err
	})
	// Output: rank 2 of [{bob 90} {ann 70} {eve 60}]
}

// A flag is read from memory, and is off until it is written.
func Example_flags() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		type Flag struct {
			Name string `grid:"name,key"`
			On   bool   `grid:"on"`
		}
		flags, err := grid.OpenView[Flag](ctx, g, "flags", grid.ViewOptions{MaxStale: grid.Forever})
		if err != nil {
			return err
		}
		defer flags.Close()
		on := func(name string) bool {
			flag, err := flags.Read(ctx, name)
			return err == nil && flag.On
		}

		fmt.Println(on("checkout"))
		must(flags.Space().Write(ctx, Flag{"checkout", true}))
		fmt.Println(on("checkout"))
		return nil
	})
	// Output:
	// false
	// true
}

// A delayed job runs when it is due, and not before.
func TestDelayedJobRecipe(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		sent := make(chan time.Time, 1)
		remind := func(context.Context, string, string) error { sent <- time.Now(); return nil }
		u := processingunit.New("shop")

		type Reminder struct {
			ID   string    `grid:"id,key"`
			User string    `grid:"user"`
			Due  time.Time `grid:"due"`
		}
		reminders := processingunit.Space[Reminder](u, "reminders")
		processingunit.Claim(u, reminders, func(ctx context.Context, job *processingunit.Job[Reminder]) error {
			if left := time.Until(job.Value.Due); left > 0 {
				return job.Snooze(ctx, left)
			}
			return remind(ctx, job.ID(), job.Value.User)
		}, processingunit.WorkOptions{})

		c.Deploy(func() *processingunit.Unit { return u })
		due := time.Now().Add(20 * time.Second)
		must(reminders.Write(t.Context(), Reminder{"r1", "ann", due}))
		if late := (<-sent).Sub(due); late < 0 || late > 5*time.Second {
			t.Errorf("it ran %v after its time", late)
		}
	})
}

// A space holds more than its memory limit, and keys and queries still reach all of it.
func TestArchiveRecipe(t *testing.T) {
	ctx := t.Context()
	g := must(grid.Open(ctx, grid.Config{Dir: t.TempDir(), Partitions: 1}))
	defer g.Close()

	type Bill struct {
		ID   int    `grid:"id,key"`
		Text string `grid:"text"`
	}
	bills, err := grid.OpenSpaceWith[Bill](ctx, g, "bills", grid.SpaceOptions{MemoryLimit: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}

	const written = 40
	for id := range written {
		must(bills.Write(ctx, Bill{id, strings.Repeat("x", 32<<10)}))
	}
	count := func(o grid.QueryOptions) (n int) {
		for bill, err := range bills.QueryWith(ctx, nil, o) {
			must(bill, err)
			n++
		}
		return n
	}
	for deadline := time.Now().Add(time.Minute); count(grid.QueryOptions{}) == written; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("nothing is evicted")
		}
	}
	if n := count(grid.QueryOptions{Archive: true}); n != written || must(bills.Read(ctx, 0)).Text == "" {
		t.Errorf("%d of %d bills are left", n, written)
	}
}
