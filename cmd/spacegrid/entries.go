package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

// shownKey is a key as it is printed: two that differ never look the same.
type shownKey string

// MarshalJSON writes a string, or for what is not UTF-8 the object that HTTP has for it.
func (k shownKey) MarshalJSON() ([]byte, error) {
	return msgp.AppendJSON(nil, msgp.AppendString(nil, k))
}

// String quotes a key that a terminal would not show as it is.
func (k shownKey) String() string { return cli.Quoted(string(k)) }

// entryView is an entry as JSON shows it.
type entryView struct {
	Key     shownKey        `json:"key"`
	Version grid.Version    `json:"version"`
	Kind    string          `json:"kind,omitempty"` // of a structure
	Value   json.RawMessage `json:"value"`
}

func viewEntry(e grid.Entry) (entryView, error) {
	v := entryView{Key: shownKey(e.Key), Version: e.Version}
	if e.Kind.IsStructure() {
		v.Kind, v.Value = structjson.Name(e.Kind), structjson.AppendRoot(nil, e.Kind, e.Value)
		return v, nil
	}
	var err error
	if e.Kind == grid.Fields {
		v.Value, err = msgp.AppendJSON(nil, e.Value)
		return v, err
	}
	if utf8.Valid(e.Value) {
		v.Value, err = msgp.AppendJSON(nil, msgp.AppendString(nil, e.Value))
		return v, err
	}
	v.Value, err = msgp.AppendJSON(nil, msgp.AppendBytes(nil, e.Value))
	return v, err
}

// showEntries writes entries: one JSON object a line, or a table.
func (a *app) showEntries(entries []grid.Entry) error {
	t := &cli.Table{Header: []string{"KEY", "VERSION", "VALUE"}}
	for _, e := range entries {
		v, err := viewEntry(e)
		if err != nil {
			return err
		}
		if a.Flags.Output == cli.OutputJSON {
			if err := a.JSON(v); err != nil {
				return err
			}
			continue
		}
		t.Add(v.Key, v.Version, string(v.Value))
	}
	if a.Flags.Output == cli.OutputJSON {
		return nil
	}
	return a.Show(nil, t)
}

// valueOf reads a value given on the command line: JSON for fields, text as it is
// for bytes, standard input for "-".
func (a *app) valueOf(def *space.Definition, arg string) ([]byte, grid.Kind, error) {
	b := []byte(arg)
	if arg == "-" {
		var err error
		if b, err = io.ReadAll(io.LimitReader(a.In, 2*space.MaxValueBytes)); err != nil {
			return nil, 0, err
		}
	}
	object := len(b) > 0 && b[0] == '{'
	if def.Shape == space.ShapeBytes || def.Shape == space.ShapeAny && !object {
		return b, grid.Bytes, nil
	}
	value, err := declared.FromJSON(def, b)
	if err != nil {
		return nil, 0, cli.Usagef("the value is not a JSON object: %w", err)
	}
	if msgp.KindOf(value) != msgp.Map {
		return nil, 0, cli.Usagef("the value is not a JSON object")
	}
	return value, grid.Fields, nil
}

func (a *app) writeCommand() *cobra.Command {
	var lease time.Duration
	var insert bool
	var ifVersion uint64
	var condition conditionFlags
	c := &cobra.Command{
		Use:        "write SPACE [KEY] VALUE",
		SuggestFor: []string{"set", "put", "insert"},
		Short:      "Write an entry",
		Long: `Write an entry. VALUE is a JSON object for a space of fields, or text for a space of
bytes; - reads it from standard input. Without KEY, the key is taken from the space's
key field, prefixed with the routing field as a {tag} if the space has one. If the
value lacks it and the grid owns the space's table, the key is the next id of the table's
sequence. Declared fields are converted to their types if that is lossless, and rejected
otherwise.`,
		Example: `  spacegrid write seats '{"id":"A1","row":1}'
  spacegrid write default greeting hello`,
		Args: cobra.RangeArgs(2, 3),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				def, err := g.Describe(ctx, args[0])
				if err != nil {
					return err
				}
				op := space.Op{Code: space.OpWrite, Space: def.ID, Lease: lease, Match: space.Seq(ifVersion)}
				if insert {
					op.Mode = space.ModeInsert
				}
				if op.Value, op.Kind, err = a.valueOf(&def, args[len(args)-1]); err != nil {
					return err
				}
				if len(args) == 3 {
					op.Key = []byte(args[1])
				} else if err := findKey(ctx, g, &def, &op); err != nil {
					return err
				}
				op.Key = private.Space.StoredKey(&def, op.Key) // it is printed
				if err := condition.require(&op, &def); err != nil {
					return err
				}
				b := g.NewBatch()
				at := b.Do(op)
				if err := g.Run(ctx, b); err != nil {
					return err
				}
				r, err := b.Result(at)
				if err != nil {
					return absent(def.Name, string(op.Key), err)
				}
				t := &cli.Table{Header: []string{"KEY", "VERSION"}}
				t.Add(shownKey(op.Key), r.Version)
				return a.Show(map[string]any{"key": shownKey(op.Key), "version": r.Version}, t)
			})
		},
	}
	c.Flags().DurationVar(&lease, "lease", 0, "the entry's time to live; 0 uses the space's default")
	c.Flags().BoolVar(&insert, "insert", false, "fail if the key exists")
	c.Flags().Uint64Var(&ifVersion, "if-version", 0, "fail unless the entry has this version")
	condition.register(c, "if", "fail unless the entry meets this condition")
	return c
}

// findKey gives a write the key in its key field, or else the next id of the table's sequence.
func findKey(ctx context.Context, g *grid.Grid, def *space.Definition, op *space.Op) (err error) {
	if !declared.NeedsID(def, op) {
		op.Key, err = keyFrom(def, op.Value, op.Kind)
		return err
	}
	ids, err := g.NextIDs(ctx, def.Name, 1)
	if err == nil {
		declared.SetID(def, op, ids[0])
	}
	return err
}

// keyFrom takes an entry's key from the key field of its space.
func keyFrom(def *space.Definition, value []byte, kind grid.Kind) ([]byte, error) {
	if len(def.KeyFields) > 0 {
		return declared.KeyFromFields(def, value)
	}
	if def.Key == "" {
		return nil, cli.Usagef("space %q has no key field: give a KEY", def.Name)
	}
	if kind != grid.Fields {
		return nil, cli.Usagef("the value is not a JSON object, so it has no key field %q: give a KEY, or an object", def.Key)
	}
	field, ok := msgp.Field(value, def.Key)
	if !ok {
		return nil, cli.Usagef("the value lacks the key field %q", def.Key)
	}
	key, err := grid.KeyOf(field)
	return declared.Route(def, key, value), err
}

func (a *app) readCommand() *cobra.Command {
	var local, elements bool
	c := &cobra.Command{
		Use:        "read SPACE KEY...",
		SuggestFor: []string{"get"},
		Short:      "Read entries by key",
		Example:    `  spacegrid read seats A1`,
		Args:       cobra.MinimumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case elements && (local || len(args) > 2):
				return cli.Usagef("--elements takes one key, and is never local")
			case elements:
				return a.readElements(c.Context(), args[0], args[1])
			case local:
				return a.readLocal(c.Context(), args[0], args[1:])
			}
			return a.byKey(c.Context(), args[0], args[1:], func(b *grid.Batch, def *space.Definition, key []byte) int { return b.Get(def.ID, key) })
		},
	}
	c.Flags().BoolVar(&local, "local", false, "read from the nearest replica, which may be stale but needs no majority")
	c.Flags().BoolVar(&elements, "elements", false, "print the elements of a list, set, sorted set, map or stream")
	return c
}

// byKey runs one operation for each key and prints the entries it returns.
func (a *app) byKey(ctx context.Context, name string, keys []string, add func(*grid.Batch, *space.Definition, []byte) int) error {
	return a.WithGrid(ctx, func(ctx context.Context, g *grid.Grid) error {
		def, err := g.Describe(ctx, name)
		if err != nil {
			return err
		}
		b := g.NewBatch()
		for _, k := range keys {
			add(b, &def, []byte(k))
		}
		if err := g.Run(ctx, b); err != nil {
			return err
		}
		return a.showResults(name, keys, b.Result)
	})
}

// showResults prints the entries that were found for some keys, and returns the last error.
func (a *app) showResults(name string, keys []string, result func(i int) (space.Result, error)) error {
	var found []grid.Entry
	var failed error
	for i, k := range keys {
		r, err := result(i)
		if err != nil {
			failed = keyError(name, k, err)
			continue
		}
		for _, e := range r.Entries {
			found = append(found, grid.Entry{Key: e.Key, Value: e.Value, Kind: e.Kind, Version: e.Version})
		}
	}
	if len(found) > 0 {
		if err := a.showEntries(found); err != nil {
			return err
		}
	}
	return failed
}

// keyError says which key of a space an operation failed for.
func keyError(name, key string, err error) error {
	if errors.Is(err, grid.ErrNotFound) {
		return absent(name, key, err)
	}
	return fmt.Errorf("key %q: %w", key, err)
}

// absent says of ErrNotFound what was not found, and returns other errors as they are.
func absent(name, key string, err error) error {
	if errors.Is(err, grid.ErrNotFound) {
		return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("space %q has no entry with the key %q", name, key)}
	}
	return err
}
