package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/datapump/filter"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// maxListed is how many dead letters a member gives at a time: a larger limit would
// be cut without a word that there are more.
const maxListed = 1000

func (a *app) pumpDeadCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dead",
		Short: "List, show, replay or drop the changes that a sink has rejected",
		Long: `A sink may reject a change permanently, for example because it violates a constraint or
does not fit a column. The change is then kept as a dead letter, and later changes to
its key queue behind it. In ordered tables, so do its whole transaction and those that
depend on it. All others go on. Fix the cause and replay the dead letter, or drop it. Both
apply to its whole transaction. A dead letter is identified as PARTITION:SEQ.

If the sink's filter fails on a change, the value is not kept, because the filter may
exist to hide it. Such a dead letter cannot be replayed. Fix the filter, then run
spacegrid pump resync to copy the missing data from the grid.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(a.deadListCommand(), a.deadShowCommand(), a.deadReplayCommand(), a.deadDropCommand())
	return c
}

// letterView is a dead letter as JSON shows it.
type letterView struct {
	ID     string    `json:"id"`
	State  string    `json:"state"` // refused, or parked behind one that was
	Space  string    `json:"space"`
	Key    string    `json:"key"`
	Op     string    `json:"op"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason"`
	Value  string    `json:"value,omitempty"`
}

func viewLetter(sink string, l *grid.DeadLetter) letterView {
	state := "refused"
	if l.Parked {
		state = "parked"
	}
	return letterView{
		ID: fmt.Sprintf("%d:%d", l.Partition, l.Seq), State: state, Space: l.Space, Key: readable(l.Key), Op: l.Op,
		At: l.At.UTC(), Reason: nameSink(l.Reason, sink),
	}
}

// nameSink puts the name of a sink into the advice of its filter, which does not know
// it.
func nameSink(text, sink string) string {
	return strings.ReplaceAll(text, filter.Resync, strings.ReplaceAll(filter.Resync, "SINK", sink))
}

// replayLetter replays a dead letter.
func replayLetter(ctx context.Context, g *grid.Grid, sink string, id grid.DeadLetterID) error {
	err := g.ReplayDeadLetter(ctx, sink, id)
	if refused, ok := errors.AsType[*space.Error](err); ok {
		named := *refused
		named.Detail = nameSink(refused.Detail, sink)
		return &named
	}
	return err
}

// readable returns bytes as text, quoted in the way of Go if they are none.
func readable(b []byte) string {
	if utf8.Valid(b) {
		return string(b)
	}
	return strconv.Quote(string(b))
}

func (a *app) deadListCommand() *cobra.Command {
	var after string
	var limit int
	c := &cobra.Command{
		Use:   "list SINK",
		Short: "List the dead letters of a sink, by partition and number",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := letterID(after)
			if err != nil {
				return err
			}
			if limit < 1 || limit > maxListed {
				return cli.Usagef("--limit is a number from 1 to %d", maxListed)
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				views := []letterView{}
				t := &cli.Table{Header: []string{"LETTER", "STATE", "SPACE", "KEY", "CHANGE", "SINCE", "REASON"}}
				for len(views) < limit {
					letters, err := g.DeadLetters(ctx, args[0], id, limit-len(views))
					if err != nil {
						return err
					}
					if len(letters) == 0 {
						break
					}
					for i := range letters {
						v := viewLetter(args[0], &letters[i])
						views = append(views, v)
						t.Add(v.ID, v.State, v.Space, v.Key, v.Op, v.At.Format(time.RFC3339), v.Reason)
					}
					id = letters[len(letters)-1].DeadLetterID
				}
				if err := a.Show(views, t); err != nil {
					return err
				}
				if len(views) == limit {
					a.Notef("there may be more: --after %s", views[len(views)-1].ID)
				}
				return nil
			})
		},
	}
	c.Flags().StringVar(&after, "after", "0:0", "start after this dead letter")
	c.Flags().IntVar(&limit, "limit", 100, "maximum number of dead letters, up to 1000")
	return c
}

func (a *app) deadShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "show SINK LETTER",
		Short: "Show a dead letter with its value",
		Args:  cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := letterID(args[1])
			if err != nil {
				return err
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				before := id
				before.Seq--
				letters, err := g.DeadLetters(ctx, args[0], before, 1)
				if err != nil {
					return err
				}
				if len(letters) == 0 || letters[0].DeadLetterID != id {
					return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("there is no dead letter %s", args[1]), Hint: "spacegrid pump dead list " + args[0]}
				}
				v := viewLetter(args[0], &letters[0])
				v.Value = letterText(letters[0].Value)
				t := &cli.Table{Header: []string{"FIELD", "IS"}}
				for _, row := range [][2]string{
					{"letter", v.ID}, {"state", v.State}, {"reason", v.Reason}, {"since", v.At.Format(time.RFC3339)},
					{"space", v.Space}, {"key", v.Key}, {"change", v.Op}, {"value", v.Value},
				} {
					t.Add(row[0], row[1])
				}
				return a.Show(v, t)
			})
		},
	}
}

// letterText returns a value for people: JSON if it holds fields.
func letterText(value []byte) string {
	if b, err := msgp.AppendJSON(nil, value); err == nil && len(value) > 0 && value[0] >= 0x80 {
		return string(b)
	}
	return readable(value)
}

func (a *app) deadReplayCommand() *cobra.Command {
	return a.deadSettleCommand("replay", "Retry a dead letter and the changes queued behind it",
		func(ctx context.Context, g *grid.Grid, sink string, each forEachLetter) error {
			return each(func(id grid.DeadLetterID) error { return replayLetter(ctx, g, sink, id) })
		})
}

// forEachLetter calls settle for the letters that a command line names.
type forEachLetter func(settle func(grid.DeadLetterID) error) error

func (a *app) deadSettleCommand(verb, short string, run func(ctx context.Context, g *grid.Grid, sink string, each forEachLetter) error) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use:   verb + " SINK [LETTER...]",
		Short: short,
		Args:  cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if all == (len(args) > 1) {
				return cli.Usagef("name letters, or say --all")
			}
			var ids []grid.DeadLetterID
			for _, s := range args[1:] {
				id, err := letterID(s)
				if err != nil {
					return err
				}
				ids = append(ids, id)
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				return run(ctx, g, args[0], func(settle func(grid.DeadLetterID) error) (failed error) {
					if all {
						return a.settleAll(ctx, g, args[0], settle)
					}
					for _, id := range ids {
						failed = errors.Join(failed, settle(id))
					}
					return failed
				})
			})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "all dead letters that the sink rejected")
	return c
}

// settleAll settles every letter that is at fault, and goes on after one that is
// refused again.
func (a *app) settleAll(ctx context.Context, g *grid.Grid, sink string, settle func(grid.DeadLetterID) error) error {
	settled, kept, err := settleEach(func(after grid.DeadLetterID, limit int) ([]grid.DeadLetter, error) {
		return g.DeadLetters(ctx, sink, after, limit)
	}, settle, func(id grid.DeadLetterID, err error) {
		a.Notef("%d:%d: %v", id.Partition, id.Seq, err)
	})
	if err != nil {
		return err
	}
	a.Notef("%d settled, %d not", settled, kept)
	if kept > 0 {
		return cli.Exit(cli.ExitConflict)
	}
	return nil
}

// settlePage is how many letters are read at a time to be settled.
const settlePage = 100

// settleEach settles every letter that is at fault, each once, and returns how many were
// settled and how many were not; of those it tells why.
//
// What waited for a letter that is settled is gone with it, or is refused itself and at
// fault from then on. So after a success a page is old as to what waits in that partition:
// from there on the letters are read again. Few at first, since the next success makes
// them old too.
func settleEach(
	read func(after grid.DeadLetterID, limit int) ([]grid.DeadLetter, error),
	settle func(grid.DeadLetterID) error, tell func(grid.DeadLetterID, error),
) (settled, kept int, err error) {
	after, limit := grid.DeadLetterID{}, settlePage
	for {
		page, err := read(after, limit)
		if err != nil || len(page) == 0 {
			return settled, kept, err
		}
		limit = min(2*limit, settlePage)
		var last grid.DeadLetterID // that was settled since the page was read
		for i := range page {
			id := page[i].DeadLetterID
			old := last.Seq > 0 && last.Partition == id.Partition
			if page[i].Parked && old {
				limit = 1
				break
			}
			after = id
			if page[i].Parked {
				continue
			}
			switch err := settle(id); {
			case err == nil:
				settled, last = settled+1, id
			case old && errors.Is(err, grid.ErrNotFound): // it went with the rest of its command
			case errors.Is(err, grid.ErrNotFound): // with a row that had its unique value, or by somebody else
				settled, last = settled+1, id
			case errors.Is(err, grid.ErrConflict):
				kept++
				tell(id, err)
			default:
				return settled, kept, err
			}
		}
	}
}

// letterID reads PARTITION:SEQ.
func letterID(s string) (grid.DeadLetterID, error) {
	left, right, ok := strings.Cut(s, ":")
	p, err := strconv.ParseUint(left, 10, 16)
	seq, err2 := strconv.ParseUint(right, 10, 64)
	if !ok || err != nil || err2 != nil {
		return grid.DeadLetterID{}, cli.Usagef("a letter is named PARTITION:SEQ, such as 17:4711, not %q", s)
	}
	return grid.DeadLetterID{Partition: space.PartitionID(p), Seq: space.Seq(seq)}, nil
}
