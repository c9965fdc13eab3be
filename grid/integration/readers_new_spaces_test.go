package integration_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// afterCheck holds a function to call between the check of a reader's settings and its addition.
type afterCheck chan func()

// configure wraps the first source that is opened once there is a function. That source makes the check.
func (hook afterCheck) configure(c *grid.Config) {
	kind := c.Readers["test"]
	openSource := kind.Open
	kind.Open = func(s source.Settings) (source.Source, error) {
		db, err := openSource(s)
		select {
		case f := <-hook:
			return closeHook{db, f}, err
		default:
			return db, err
		}
	}
	c.Readers["test"] = kind
}

type closeHook struct {
	source.Source
	before func()
}

func (s closeHook) Close() error {
	s.before()
	return s.Source.Close()
}

// Once AddReader has returned, a write is refused or reaches the table, and no row is reported as missing. That holds
// whichever link is cut meanwhile.
func TestNoWriteIsLostAfterAddReader(t *testing.T) {
	t.Parallel()
	for link := range 3 {
		t.Run("link "+strconv.Itoa(link), func(t *testing.T) {
			const rows = 30
			d, hook := newDatabase(rows), make(afterCheck, 1)
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				g, ctx := c.Dial(), t.Context()
				items := openItems(t, g)
				for i := range rows { // so that every partition has the space
					wantRead(t, items, strconv.Itoa(i), 0, grid.ErrNotFound)
				}
				// In two of the three cases this cuts the leader of a group off from that of the control group.
				hook <- func() { c.Cut(link, (link+1)%3) }
				short, cancel := context.WithTimeout(ctx, 5*time.Second)
				defer cancel()
				err := c.Member((link+2)%3).AddReader(short, "shop", "test", owned)
				if errors.Is(err, grid.ErrIndeterminate) { // that leader does not hear of the reader until the link is back
					c.Heal()
					err = g.AddReader(ctx, "shop", "test", owned)
				}
				must(t, err)

				var acknowledged []string
				for i := range rows {
					key := "new" + strconv.Itoa(i)
					if _, err := items.Write(ctx, row{ID: key}); err == nil {
						acknowledged = append(acknowledged, key)
					}
					if _, err := items.Read(ctx, strconv.Itoa(i)); errors.Is(err, grid.ErrNotFound) {
						t.Errorf("row %d is reported as missing", i)
					}
				}
				c.Heal()
				wait(t, g)
				must(t, g.FlushSink(ctx, "shop"))
				wantEqual(t, g, d)
				for _, key := range acknowledged {
					if d.state().rows[key] == nil {
						t.Errorf("the write of %s was acknowledged, and has no row", key)
					}
				}
			}, gridtest.WithConfig(d.configure), gridtest.WithConfig(hook.configure), groupstest.PerMember)
		})
	}
}

// An entry that is written between the check for an empty space and the start of the reader is kept, and the reader says so.
func TestTheFirstLoadRemovesNoEntry(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]string{"owned by the grid": owned, "owned by the database": followed} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(10)
			hook := make(afterCheck, 1)
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				g, ctx := c.Dial(), t.Context()
				items := openItems(t, g)
				hook <- func() {
					if _, err := items.Write(ctx, row{ID: "early", N: 7}); err != nil {
						t.Error(err)
					}
				}
				must(t, g.AddReader(ctx, "shop", "test", config))

				short, cancel := context.WithTimeout(ctx, 20*time.Second)
				defer cancel()
				if err := g.WaitReader(short, "shop"); err == nil || !strings.Contains(err.Error(), "the load would remove entries") {
					t.Fatalf("the wait has ended with %v", err)
				}
				c.Await("the alarm", func() bool { return slices.Contains(alarms(t, g), "reader-waiting") })
				wantRead(t, items, "early", 7, nil)

				// The advice of the error works.
				must(t, g.RemoveReader(ctx, "shop", false))
				c.Await("the entry is deleted", func() bool { deleted, _ := items.Delete(ctx, "early"); return deleted })
				add(t, g, config)
				wantEqual(t, g, d)
			}, gridtest.WithConfig(d.configure), gridtest.WithConfig(hook.configure), groupstest.PerMember)
		})
	}
}
