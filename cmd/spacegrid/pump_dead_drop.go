package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
)

func (a *app) deadDropCommand() *cobra.Command {
	c := a.deadSettleCommand("drop", "Discard a dead letter with the rest of its transaction", a.dropLetters)
	c.Long = `Discard a dead letter and all other changes of its transaction, also those that are
listed as parked, and print them. They never reach the sink, and their entries stay in
the grid, unless a reader gives them their rows back. Later transactions that were queued
behind it are then delivered, unless the sink rejects them too.`
	return c
}

// dropLetters drops letters and prints all that went with them. A sink does not say which those are, so the letters are
// listed before and after.
func (a *app) dropLetters(ctx context.Context, g *grid.Grid, sink string, each forEachLetter) error {
	before, unlisted := listLetters(ctx, g, sink)
	dropped := map[grid.DeadLetterID]bool{}
	failed := each(func(id grid.DeadLetterID) error {
		err := g.DropDeadLetter(ctx, sink, id)
		if err == nil {
			dropped[id] = true
		}
		return err
	})
	if len(dropped) == 0 {
		return failed
	}
	var after []grid.DeadLetter
	if unlisted == nil {
		after, unlisted = listLetters(ctx, g, sink)
	}
	if unlisted != nil {
		a.Notef("the letters were dropped with their transactions, which could not be listed: %v", unlisted)
		return failed
	}
	views := []letterView{}
	t := &cli.Table{Header: []string{"LETTER", "STATE", "SPACE", "KEY", "CHANGE"}}
	for _, l := range discardedLetters(before, after, dropped) {
		v := viewLetter(sink, &l.DeadLetter)
		v.State = l.state
		views = append(views, v)
		t.Add(v.ID, v.State, v.Space, v.Key, v.Op)
	}
	if shown := a.Show(views, t); shown != nil {
		return errors.Join(failed, shown)
	}
	return failed
}

// listLetters returns all letters of a sink, without their values.
func listLetters(ctx context.Context, g *grid.Grid, sink string) (all []grid.DeadLetter, err error) {
	for after := (grid.DeadLetterID{}); ; after = all[len(all)-1].DeadLetterID {
		page, err := g.DeadLetters(ctx, sink, after, maxListed)
		if err != nil || len(page) == 0 {
			return all, err
		}
		for i := range page {
			page[i].Value = nil
		}
		all = append(all, page...)
	}
}

// discardedLetter is a letter that a drop has removed.
type discardedLetter struct {
	grid.DeadLetter
	state string
}

// queuedReason matches the reason of a letter in a sink without an order whose command is queued behind another.
var queuedReason = regexp.MustCompile(`^waits for \d+$`)

// discardedLetters returns the letters of the transactions that were dropped, in the order of before.
//
// The letters of a transaction have the same time. In an ordered sink no others do. In the other sinks, so do the commands
// that were queued in the same batch, which their reasons tell apart. If one of those is dropped later, it is unknown
// whether the rest were part of it or were delivered.
func discardedLetters(before, after []grid.DeadLetter, dropped map[grid.DeadLetterID]bool) (discarded []discardedLetter) {
	known, stays := map[grid.DeadLetterID]bool{}, map[grid.DeadLetterID]bool{}
	times, queued := map[int64]bool{}, map[string]bool{}
	for i := range after {
		stays[after[i].DeadLetterID] = true
	}
	for i := range before {
		l := &before[i]
		if known[l.DeadLetterID] = true; dropped[l.DeadLetterID] {
			times[l.At.UnixNano()] = true
		}
		if !l.Parked {
			queued[fmt.Sprintf("%d waits for %d", l.Partition, l.Seq)] = true
		}
	}
	for i := range before {
		switch l := &before[i]; {
		case dropped[l.DeadLetterID]:
			discarded = append(discarded, discardedLetter{*l, "discarded"})
		case stays[l.DeadLetterID] || !times[l.At.UnixNano()] || queued[fmt.Sprintf("%d %s", l.Partition, l.Reason)]:
		case queuedReason.MatchString(l.Reason):
			discarded = append(discarded, discardedLetter{*l, "discarded or delivered"})
		default:
			discarded = append(discarded, discardedLetter{*l, "discarded"})
		}
	}
	late := slices.DeleteFunc(slices.Collect(maps.Keys(dropped)), func(id grid.DeadLetterID) bool { return known[id] })
	slices.SortFunc(late, func(a, b grid.DeadLetterID) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Seq, b.Seq))
	})
	for _, id := range late { // rejected since the first list
		discarded = append(discarded, discardedLetter{grid.DeadLetter{DeadLetterID: id}, "discarded"})
	}
	return discarded
}
