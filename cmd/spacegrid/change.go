package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
)

// mutationFlag is one kind of mutation on the command line. All kinds share one
// list, so that mutations take effect in the order in which they are given.
type mutationFlag struct {
	op   string
	list *[]map[string]any
}

func (f *mutationFlag) String() string { return "" }

func (f *mutationFlag) Type() string {
	switch f.op {
	case "unset":
		return "path"
	case "min", "max":
		return "number"
	}
	return "path=value"
}

// Set adds a mutation, or a bound to the one before.
func (f *mutationFlag) Set(text string) error {
	if f.op == "min" || f.op == "max" {
		if len(*f.list) == 0 || (*f.list)[len(*f.list)-1]["op"] != "add" {
			return cli.Usagef("--%s must follow --add", f.op)
		}
		(*f.list)[len(*f.list)-1][f.op] = json.RawMessage(valueText(text))
		return nil
	}
	path, value, given := strings.Cut(text, "=")
	m := map[string]any{"op": f.op, "path": path}
	if f.op != "unset" {
		if !given {
			return cli.Usagef("write path=value")
		}
		m["value"] = json.RawMessage(valueText(value))
	}
	*f.list = append(*f.list, m)
	return nil
}

// valueText returns a value as JSON: as it is if it is JSON, a string otherwise.
func valueText(text string) []byte {
	if json.Valid([]byte(text)) {
		return []byte(text)
	}
	b, err := json.Marshal(text)
	if err != nil {
		panic("text has no JSON: " + err.Error())
	}
	return b
}

// mutationsFor reads the JSON of mutations for a space, whose decimal fields keep the digits of their numbers.
func mutationsFor(ctx context.Context, g *grid.Grid, name string, text []byte) ([]grid.ChangePart, error) {
	def, err := g.Describe(ctx, name)
	if err != nil {
		return nil, err
	}
	ms, err := form.ParseMutationsFor(&def, text)
	return form.Changes(ms), err
}

func (a *app) changeCommand() *cobra.Command {
	var list []map[string]any
	var filter filterFlags
	var condition conditionFlags
	var ifVersion uint64
	var create, scan bool
	var limit int
	c := &cobra.Command{
		Use:   "change SPACE [KEY]",
		Short: "Update an entry in place, or all entries that match",
		Long: `Update an entry in place, or all entries that match, and print the result. Mutations are
applied atomically, in the order given. A path selects object fields by name and array
elements by position: owner.name, log.0.text. A value is parsed as JSON, or else taken
as text. Matching entries are updated one partition at a time: after an error, the
entries already printed have been changed.`,
		Example: `  spacegrid change seats A1 --add stock=-2 --min 0 --set owner.name=ada --if "not sold"
  spacegrid change jobs --where "state = 'new'" --limit 10 --set state=held`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			byKey := len(args) == 2
			switch {
			case byKey == filter.given():
				return cli.Usagef("give a key, or a template with --match, or a condition with --where")
			case len(list) == 0:
				return cli.Usagef("say what to change: --set, --add, …")
			case !byKey && (condition.text != "" || create || ifVersion != 0):
				return cli.Usagef("--if, --if-version and --create are for a key")
			}
			text, err := json.Marshal(list)
			if err != nil {
				return err
			}
			var parts []grid.ChangePart
			if scan {
				parts = append(parts, grid.AllowScan())
			}
			if !byKey {
				f, err := filter.parse()
				if err != nil {
					return err
				}
				return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
					ms, err := mutationsFor(ctx, g, args[0], text)
					if err != nil {
						return err
					}
					es, err := g.ChangeMatch(ctx, args[0], f, limit, append(ms, parts...)...)
					m := matches{g, args[0], &filter, limit, scan}
					if len(es) == 0 {
						return m.none(ctx, err)
					}
					if err = errors.Join(err, a.showEntries(es)); err == nil {
						a.noteMore(ctx, m, len(es), es)
					}
					return err
				})
			}
			if condition.text != "" {
				values, err := form.ParseArgs([]byte(filter.where.args))
				if err == nil {
					_, err = form.ParseCondition(condition.text, values)
				}
				if err != nil {
					return err
				}
				parts = append(parts, grid.If(condition.text, values...))
			}
			if ifVersion != 0 {
				parts = append(parts, grid.IfVersion(grid.Version(ifVersion)))
			}
			if create {
				parts = append(parts, grid.OrCreate())
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				ms, err := mutationsFor(ctx, g, args[0], text)
				if err != nil {
					return err
				}
				changed, err := g.Change(ctx, args[0], args[1], append(ms, parts...)...)
				if err != nil {
					return absent(args[0], args[1], err)
				}
				return a.showEntries([]grid.Entry{changed.Value})
			})
		},
	}
	for _, f := range []struct{ name, usage string }{
		{"set", "set a value"}, {"unset", "remove a field or an element"}, {"default", "set a value if it is missing"},
		{"add", "add to a number"}, {"min", "fail if the preceding --add gives a result below this"}, {"max", "fail if the preceding --add gives a result above this"},
		{"append", "append to a string"}, {"push", "add an element to an array"},
		{"insert", "add an element unless the array already contains it"}, {"remove", "remove equal elements from an array"},
		{"lowest", "keep the lower value"}, {"highest", "keep the higher value"},
	} {
		c.Flags().Var(&mutationFlag{f.name, &list}, f.name, f.usage)
	}
	filter.register(c)
	condition.register(c, "if", "fail unless the entry meets this condition")
	c.Flags().Uint64Var(&ifVersion, "if-version", 0, "fail unless the entry has this version")
	c.Flags().BoolVar(&create, "create", false, "start from an empty entry if the key does not exist")
	c.Flags().IntVar(&limit, "limit", 1, "maximum number of matching entries to change")
	c.Flags().BoolVar(&scan, "allow-scan", false, "allow an unlimited scan if no index applies")
	return c
}
