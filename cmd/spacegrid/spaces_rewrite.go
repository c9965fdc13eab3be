package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

const (
	// rewriteBatch is how many values are converted at once. It bounds what other writers wait for.
	rewriteBatch = 256
	// rewritePasses bounds the passes over a space. A later one finds the writes that were under way when the
	// field was declared, and the last one has to find nothing.
	rewritePasses = 4
	// misfitsNamed bounds the values that an error lists.
	misfitsNamed = 5
)

// rewriter converts the stored values of decimal fields while the space is in use.
//
// Once a field is declared, every write converts it, and filters read its old forms too. So each remaining
// value can be converted on its own, by a change that has no effect if another writer was faster.
type rewriter struct {
	g      *grid.Grid
	def    space.Definition
	fields []space.Field
	round  bool

	batch   *grid.Batch
	queued  []queuedRewrite
	misfits []string // of the current pass: the first ones
	unfit   int      // of the current pass

	converted, rounded int
}

// queuedRewrite is a change in the batch.
type queuedRewrite struct {
	at      int
	rounded bool
}

// alterAndRewrite is space alter --rewrite. It alters nothing unless all values fit.
func (a *app) alterAndRewrite(ctx context.Context, name string, change grid.Alteration, round bool) error {
	r := rewriter{round: round, fields: slices.DeleteFunc(slices.Clone(change.AddFields), func(f space.Field) bool { return f.Type != predicate.Decimal })}
	if len(r.fields) == 0 {
		return cli.Usagef("--rewrite converts decimal fields: add one, as in --field 'price:decimal(12,2)'")
	}
	var err error
	if r.g, err = a.Dial(ctx); err != nil {
		return err
	}
	defer func() { _ = r.g.Close() }() // every write has been confirmed
	if r.def, err = r.g.Describe(ctx, name); err != nil {
		return err
	}
	if _, err := r.pass(ctx, false); err != nil {
		return fmt.Errorf("the space is not altered: %w", err)
	}
	if r.def, err = r.g.AlterSpace(ctx, name, change); err != nil {
		return err
	}
	if err := r.rewrite(ctx); err != nil {
		return fmt.Errorf("the space is altered and %d values are converted; run the command again for the rest: %w", r.converted, err)
	}
	a.Notef("converted %d values, of which %d were rounded", r.converted, r.rounded)
	return a.describe(ctx, r.g, &r.def)
}

func (r *rewriter) rewrite(ctx context.Context) error {
	for range rewritePasses {
		if found, err := r.pass(ctx, true); found == 0 || err != nil {
			return err
		}
	}
	return fmt.Errorf("values of another form are still appearing after %d passes", rewritePasses)
}

// pass reads every entry, and returns how many values need converting. With write, it converts them.
func (r *rewriter) pass(ctx context.Context, write bool) (found int, err error) {
	r.batch, r.queued, r.misfits, r.unfit = r.g.NewBatch(), nil, nil, 0
	for e, err := range r.g.Query(ctx, r.def.Name, nil, grid.QueryOptions{Archive: r.def.Archives()}) {
		if err != nil {
			return found, err
		}
		for _, f := range r.fields {
			op, rounded := r.conversion(&e, f)
			if op == nil {
				continue
			}
			if found++; write {
				r.queued = append(r.queued, queuedRewrite{r.batch.Do(*op), rounded})
			}
		}
		if len(r.queued) >= rewriteBatch {
			if err := r.flush(ctx); err != nil {
				return found, err
			}
		}
	}
	if err := r.flush(ctx); err != nil || r.unfit == 0 {
		return found, err
	}
	return found, fmt.Errorf("%d values do not fit: %s (repair them or choose a wider type; --round rounds those with too many places)",
		r.unfit, cli.Printable(strings.Join(r.misfits, "; ")))
}

// conversion returns the change that converts one field of an entry, or nil if there is nothing to convert or
// the value does not fit.
func (r *rewriter) conversion(e *grid.Entry, f space.Field) (op *space.Op, rounded bool) {
	steps, _ := grid.SplitPath(f.Path) // AlterSpace refuses a path that does not parse
	v := e.Value
	for _, step := range steps {
		v, _ = msgp.Field(v, step)
	}
	if e.Kind != grid.Fields || len(steps) == 0 || v == nil || msgp.KindOf(v) == msgp.Nil {
		return nil, false
	}
	old, fitted, err := r.fit(f, v)
	if err != nil {
		if r.unfit++; r.unfit <= misfitsNamed {
			r.misfits = append(r.misfits, fmt.Sprintf("entry %q has %s in %s, and %v", e.Key, declared.Excerpt(v), f.Path, err))
		}
		return nil, false
	}
	m := space.Mutation{Code: space.MutSet, Field: steps[0], Path: steps[1:], Arg: fitted.AppendValue(nil)}
	if slices.Equal(m.Arg, v) {
		return nil, false
	}
	op, rounded = &space.Op{Code: space.OpChange, Space: r.def.ID, Kind: grid.Fields, Key: e.Key}, old.Compare(fitted) != 0
	if r.def.Mode != space.Eventual {
		unchanged, _ := predicate.Eq(f.Path, old.String()) // the path has parsed
		op.Predicate = unchanged.Append(nil)
	} else if !rounded && old.Finite() { // there are no conditions, but adding 0 commutes with other additions
		m.Code, m.Arg = space.MutAdd, msgp.AppendInt(nil, 0)
	}
	op.Mutations = []space.Mutation{m}
	return op, rounded
}

// fit returns the number of a stored value, and what the field makes of it.
func (r *rewriter) fit(f space.Field, v []byte) (old, fitted decimal.Number, err error) {
	if old, err = decimal.FromValue(v); err != nil {
		return old, old, err
	}
	if fitted = old; r.round && f.Precision > 0 {
		if fitted, err = old.Round(int(f.Scale)); err != nil {
			return old, old, err
		}
	}
	fitted, err = decimal.Type{Precision: f.Precision, Scale: f.Scale}.Fit(fitted)
	return old, fitted, err
}

func (r *rewriter) flush(ctx context.Context) error {
	if len(r.queued) == 0 {
		return nil
	}
	failed := r.g.Run(ctx, r.batch)
	for _, q := range r.queued {
		switch _, err := r.batch.Result(q.at); {
		case err == nil:
			if r.converted++; q.rounded {
				r.rounded++
			}
		case errors.Is(err, space.ErrUnmet), errors.Is(err, space.ErrNotFound), errors.Is(err, space.ErrClaimed): // another writer was faster
		case failed == nil:
			failed = err
		}
	}
	r.batch, r.queued = r.g.NewBatch(), r.queued[:0]
	return failed
}
