package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

// eventView is an event as JSON shows it.
type eventView struct {
	Op        string          `json:"op"`
	Space     string          `json:"space,omitempty"`
	Partition uint16          `json:"partition"`
	Seq       uint64          `json:"seq,omitempty"`
	Key       shownKey        `json:"key,omitempty"`
	Kind      string          `json:"kind,omitempty"` // of a structure
	Element   json.RawMessage `json:"element,omitempty"`
	Cause     string          `json:"cause,omitempty"`
	Value     json.RawMessage `json:"value,omitempty"`
	Before    json.RawMessage `json:"before,omitempty"`
	Cursor    grid.Cursor     `json:"cursor,omitempty"`
}

var eventWords = map[grid.EventKind]string{
	grid.Snapshot: "snapshot", grid.SnapshotEnd: "snapshot_end", grid.Written: "written", grid.Updated: "updated",
	grid.Removed: "removed", grid.Matched: "matched", grid.Unmatched: "unmatched", grid.Claimed: "claimed",
	grid.Released: "released", grid.Dropped: "dropped", grid.Reset: "reset", grid.Mark: "mark",
	grid.SnapshotElement: "snapshot_element", grid.ElementPut: "element_put", grid.ElementRemoved: "element_removed",
	grid.ElementsRemoved: "elements_removed",
}

// quietAfter is for how long nothing must have come before a watch with --once has
// shown what there was.
const quietAfter = 100 * time.Millisecond

// watchFlags say what is watched, and for how long.
type watchFlags struct {
	snapshot, claims, all, once bool
	consistent, elements        bool
	from                        string
	filter                      filterFlags
	limit                       int
}

func (a *app) watchCommand() *cobra.Command {
	var f watchFlags
	c := &cobra.Command{
		Use:   "watch SPACE…",
		Short: "Print the changes in spaces as they happen",
		Long: `Watch prints every committed change in one or more spaces, or in all of them with --all.
Changes are ordered within each partition. With -o json, each line includes a cursor.
Pass it to --from to resume on any member without missing a change. The line snapshot_end
says that the watch has started and, with --snapshot, that all existing entries are shown.

A watch on a single space exits with status 3 when that space is dropped. A watch on
several spaces prints "dropped" for each partition, and follows a new space of the
same name.`,
		Example: `  spacegrid watch default
  spacegrid watch seats --snapshot --match '{"row":1}' -o json
  spacegrid watch orders seats --from "$cursor" --once -o json`,
		Args: func(_ *cobra.Command, args []string) error {
			if f.all == (len(args) > 0) {
				return cli.Usagef("name the spaces to watch, or say --all")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			o, err := f.options()
			if err != nil {
				return err
			}
			g, err := a.Dial(c.Context())
			if err != nil {
				return err
			}
			defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
			var w *grid.Watcher
			if len(args) == 1 {
				w, err = g.Watch(c.Context(), args[0], o)
			} else {
				w, err = g.WatchSpaces(c.Context(), args, o)
			}
			if err != nil {
				return err
			}
			if filter, err := f.filter.parse(); err == nil && filter != nil && len(args) == 1 {
				a.noteWarning(g.QueryWarning(c.Context(), args[0], filter))
			}
			return a.printEvents(c.Context(), w, &f)
		},
	}
	c.Flags().BoolVar(&f.snapshot, "snapshot", false, "print the existing entries first")
	c.Flags().BoolVar(&f.consistent, "consistent", false, "print the existing entries first, as of one moment in all partitions")
	c.Flags().StringVar(&f.from, "from", "", "resume from a cursor")
	f.filter.register(c)
	c.Flags().BoolVar(&f.all, "all", false, "watch all spaces, including those created later")
	c.Flags().BoolVar(&f.claims, "claims", false, "also show claims and releases of entries")
	c.Flags().BoolVar(&f.elements, "elements", false, "also show the elements of lists, sets, sorted sets, maps and streams")
	c.Flags().BoolVar(&f.once, "once", false, "exit after catching up with all changes so far")
	c.Flags().IntVar(&f.limit, "limit", 0, "exit after this many events; 0 runs until interrupted")
	return c
}

func (f *watchFlags) options() (o grid.WatchOptions, err error) {
	filter, err := f.filter.form()
	if err == nil {
		_, err = filter.Parse()
	}
	if err != nil {
		return o, err
	}
	o = grid.WatchOptions{From: grid.Cursor(f.from), Now: !f.snapshot && !f.consistent && f.from == "", Template: filter.Template, Claims: f.claims, Consistent: f.consistent}
	if o.Elements = f.elements; filter.Where != "" {
		o.Where = grid.Where(filter.Where, filter.Args...)
	}
	return o, nil
}

func (a *app) printEvents(ctx context.Context, w *grid.Watcher, f *watchFlags) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	quiet := time.AfterFunc(quietAfter, cancel)
	quiet.Stop() // until there is something to end
	defer quiet.Stop()
	n, begun := 0, false
	for e, err := range w.Events(ctx) {
		if err != nil {
			if errors.Is(err, context.Canceled) && ctx.Err() != nil {
				return nil
			}
			return err
		}
		if begun = begun && e.Kind != grid.Reset || e.Kind == grid.SnapshotEnd; begun && f.once {
			quiet.Reset(quietAfter)
		}
		if e.Kind == grid.Mark {
			continue
		}
		if err := a.printEvent(e, w.Cursor()); err != nil {
			return err
		}
		if n++; n == f.limit {
			return nil
		}
	}
	return nil
}

func (a *app) printEvent(e grid.Event, at grid.Cursor) error {
	v := eventView{Op: eventWords[e.Kind], Space: e.Space, Partition: uint16(e.Partition), Seq: uint64(e.Seq), Key: shownKey(e.Entry.Key), Cause: e.Cause}
	if v.Kind = structjson.Name(e.Entry.Kind); e.Element != nil {
		v.Element = viewElement(&e)
	} else if e.Entry.Key != nil && e.Kind != grid.Removed && e.Kind != grid.Claimed {
		entry, err := viewEntry(e.Entry)
		if err != nil {
			return err
		}
		v.Value = entry.Value
	}
	if e.Before.Value != nil {
		entry, err := viewEntry(e.Before)
		if err != nil {
			return err
		}
		v.Before = entry.Value
	}
	if a.Flags.Output == cli.OutputJSON {
		v.Cursor = at
		return a.JSON(v)
	}
	key := v.Key.String()
	if v.Space != "" {
		key = v.Space + "/" + key
	}
	_, err := fmt.Fprintf(a.Out, "%-12s %-24s %s%s\n", v.Op, cli.Printable(key), cli.Printable(string(v.Value)+string(v.Element)), v.Cause)
	return err
}
