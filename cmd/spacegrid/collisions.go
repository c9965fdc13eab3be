package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// collisionValueWidth is the number of characters that the table shows of a value.
const collisionValueWidth = 60

func (a *app) collisionsCommand() *cobra.Command {
	var limit int
	var replay string
	c := &cobra.Command{
		Use:   "collisions SPACE",
		Short: "List or replay the writes that lost a collision in an eventual space",
		Long: `List the writes that lost a collision in an eventual space, newest first. The table
shortens long values; -o json prints one whole collision per line. The reasons are:

  overwritten  a later write that had not seen the value has replaced it
  outdated     the write arrived after a later one
  removed      the write arrived after the entry was deleted or had expired
  unfit        the write could not be applied to the entry
  late         the write was more than 24 hours old

--replay repeats a lost write, which replaces what the entry has now, and removes it from
the journal. The journal is the ordinary space SPACE-collisions, so query, take and export
work on it too. It keeps the newest 1,024 collisions of each partition, up to 8 MiB.`,
		Example: `  spacegrid collisions carts
  spacegrid collisions carts --replay '{7}42'`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if limit < 0 {
				return cli.Usagef("--limit must not be negative")
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if !c.Flags().Changed("replay") {
					return a.listCollisions(ctx, g, args[0], limit)
				}
				if replay == "" {
					return cli.Usagef("--replay takes the ID of a collision")
				}
				if err := g.ReplayCollision(ctx, args[0], replay); err != nil {
					return err
				}
				t := &cli.Table{Header: []string{"REPLAYED"}}
				t.Add(replay)
				return a.Show(map[string]string{"replayed": replay}, t)
			})
		},
	}
	c.Flags().IntVar(&limit, "limit", 100, "maximum number of collisions to list; 0 means no limit")
	c.Flags().StringVar(&replay, "replay", "", "repeat the lost write of the collision with this `ID`")
	return c
}

// collision is an entry of a journal, with the fields of a [grid.Collision].
type collision struct {
	grid.Entry
	at time.Time
}

func (a *app) listCollisions(ctx context.Context, g *grid.Grid, name string, limit int) error {
	def, err := g.Describe(ctx, name)
	if err != nil {
		return err
	}
	if def.Mode != space.Eventual {
		return cli.Usagef("space %q is %s: only an eventual space has collisions", name, def.Mode)
	}
	newest, total, err := newestCollisions(ctx, g, name+"-collisions", limit)
	if err != nil {
		return err
	}
	if err := a.showCollisions(newest); err != nil {
		return err
	}
	if total > len(newest) {
		a.Notef("the journal has %d collisions: --limit is %d, and 0 prints all", total, limit)
	}
	return nil
}

// newestCollisions scans a journal. It discards older entries as it goes, because a journal can hold
// 8 MiB for each partition.
func newestCollisions(ctx context.Context, g *grid.Grid, journal string, limit int) (newest []collision, total int, _ error) {
	trim := func() {
		slices.SortFunc(newest, func(a, b collision) int { return cmp.Or(b.at.Compare(a.at), cmp.Compare(b.Version, a.Version)) })
		if limit > 0 && len(newest) > limit {
			newest = newest[:limit]
		}
	}
	for e, err := range g.Query(ctx, journal, nil, grid.QueryOptions{AllowScan: true}) {
		if err != nil {
			return nil, 0, err
		}
		field, _ := msgp.Field(e.Value, "at")
		at, _, _ := msgp.ReadTime(field) // an entry that a user has put there may have none, and comes last
		newest, total = append(newest, collision{e, at}), total+1
		if limit > 0 && len(newest)/2 >= limit {
			trim()
		}
	}
	trim()
	return newest, total, nil
}

func (a *app) showCollisions(all []collision) error {
	t := &cli.Table{Header: []string{"ID", "AT", "KEY", "REASON", "OP", "INSTANCE", "LOST", "KEPT"}}
	for _, c := range all {
		if a.Flags.Output == cli.OutputJSON {
			line, err := msgp.AppendJSON(nil, c.Value)
			if err == nil {
				err = a.JSON(json.RawMessage(line))
			}
			if err != nil {
				return err
			}
			continue
		}
		reason := c.text("reason")
		if why := c.text("error"); why != "" {
			reason += ": " + why
		}
		t.Add(shownKey(c.Key), c.at.Local().Format(time.DateTime), shownKey(c.text("key")), reason, c.text("op"), c.text("instance"), c.value("lost"), c.value("kept"))
	}
	if a.Flags.Output == cli.OutputJSON {
		return nil
	}
	return a.Show(nil, t)
}

// text returns a field that is a string or bytes, or "".
func (c *collision) text(name string) string {
	field, _ := msgp.Field(c.Value, name)
	text, _, err := msgp.ReadString(field)
	if err != nil {
		text, _, _ = msgp.ReadBytes(field)
	}
	return string(text)
}

// value returns the beginning of a field's JSON, or a dash if there is no such field.
func (c *collision) value(name string) string {
	field, ok := msgp.Field(c.Value, name)
	if !ok {
		return "-"
	}
	text, err := msgp.AppendJSON(nil, field)
	if err != nil {
		return err.Error()
	}
	short := fmt.Sprintf("%.*s", collisionValueWidth, text)
	if len(short) < len(text) {
		short += "…"
	}
	return short
}
