package main

import (
	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// conditionHelp is the language of conditions, in short.
const conditionHelp = `Conditions use a syntax similar to SQL:

  price < 20 and not (section = 'A' or sold)    text goes in single quotes
  row between 1 and 9     row in (1, 2)         owner.name is null
  name prefix 'an'        tags contains 'vip'   price * seats <= 250
  note like '%gift%'      name ilike 'an%'      ilike ignores case
  any(items, sku = 'b' and count > 1)           an element of a list
  start >= ts '2026-12-24T09:00:00Z'            a timestamp, with its zone

Each ? is a placeholder filled from --args. In --args and in templates, write a
timestamp as {"$time":"2026-12-24T09:00:00Z"}.`

// conditionFlags are a condition and its arguments.
type conditionFlags struct{ text, args string }

func (f *conditionFlags) register(c *cobra.Command, name, usage string) {
	c.Flags().StringVar(&f.text, name, "", usage+`, such as "price < ?"`)
	if c.Flags().Lookup("args") == nil {
		c.Flags().StringVar(&f.args, "args", "", "arguments of the condition: a JSON array such as [20], or an object of named values")
	}
}

// require puts the condition on an operation with a key.
func (f *conditionFlags) require(op *space.Op, def *space.Definition) error {
	args, err := form.ParseArgs([]byte(f.args))
	if err != nil {
		return err
	}
	return form.Require(op, def, f.text, args)
}

// filterFlags say which entries are meant.
type filterFlags struct {
	match string
	where conditionFlags
}

func (f *filterFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&f.match, "match", "", "entries that match this template, a JSON object")
	f.registerWhere(c)
}

func (f *filterFlags) registerWhere(c *cobra.Command) {
	f.where.register(c, "where", "entries that meet this condition (see help query)")
}

// given reports whether the flags name entries.
func (f *filterFlags) given() bool { return f.match != "" || f.where.text != "" }

// form reads the flags.
func (f *filterFlags) form() (form.Filter, error) {
	t, err := form.ParseTemplate([]byte(f.match))
	if err != nil {
		return form.Filter{}, err
	}
	args, err := form.ParseArgs([]byte(f.where.args))
	return form.Filter{Template: t, Where: f.where.text, Args: args}, err
}

// parse returns the filter, nil if everything passes.
func (f *filterFlags) parse() (grid.Filter, error) {
	x, err := f.form()
	if err != nil {
		return nil, err
	}
	return x.Parse()
}
