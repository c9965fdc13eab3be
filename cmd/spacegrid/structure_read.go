package main

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

// readElements prints the elements of a structure in its order, as a line of JSON each.
func (a *app) readElements(ctx context.Context, name, key string) error {
	return a.WithGrid(ctx, func(ctx context.Context, g *grid.Grid) error {
		def, err := g.Describe(ctx, name)
		if err != nil {
			return err
		}
		root, err := cli.RunOne(ctx, g, func(b *grid.Batch) int { return b.Get(def.ID, []byte(key)) })
		if err != nil {
			return absent(name, key, err)
		}
		kind := root.Entries[0].Kind
		if !kind.IsStructure() {
			return cli.Usagef("%q is no list, set, sorted set, map or stream: read it without --elements", key)
		}
		r, err := cli.ReadStructure(ctx, g, def.ID, []byte(key), &structure.Read{Kind: structure.Kind(kind), Span: structure.Everything()})
		for i := 0; i < len(r.Elements) && err == nil; i++ {
			if line := structjson.AppendElement(nil, kind, r.Elements[i]); a.Flags.Output == cli.OutputJSON {
				err = a.JSON(json.RawMessage(line))
			} else {
				_, err = fmt.Fprintln(a.Out, cli.Printable(string(line)))
			}
		}
		return err
	})
}

// viewElement returns the element of an event as JSON.
func viewElement(e *grid.Event) json.RawMessage {
	x := e.Element
	if e.Kind == grid.ElementPut || e.Kind == grid.SnapshotElement {
		return structjson.AppendElement(nil, e.Entry.Kind, structure.Element{ID: x.ID, Value: x.Value})
	}
	return structjson.AppendRemoval(nil, e.Entry.Kind, x.ID, x.Through)
}
