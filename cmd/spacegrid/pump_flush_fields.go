package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// checkFieldsWritten fails if the entries of a reader have fields that its sink could not write for lack of a column. The
// reader knows which still have them, and is asked to look only if it or the sink has seen one.
func checkFieldsWritten(ctx context.Context, g *grid.Grid, sink string) error {
	isReader := false
	for _, r := range engine.Router(g).State().Readers {
		isReader = isReader || r.Name == sink && !r.Removing
	}
	if !isReader {
		return nil
	}
	l := lineOf(ctx, g, sink)
	warned := l != nil && slices.ContainsFunc(l.warnings, func(text string) bool { return strings.Contains(text, source.NoColumn) })
	if !warned && unwrittenFields(ctx, g, sink) == nil {
		return nil
	}
	if err := g.WaitReader(ctx, sink); err != nil {
		return err
	}
	return unwrittenFields(ctx, g, sink)
}

func unwrittenFields(ctx context.Context, g *grid.Grid, name string) error {
	readers, _ := g.Readers(ctx) // a user who may not see them has the sink's warning
	for i := range readers {
		for _, text := range readers[i].Differences {
			if readers[i].Name == name && strings.Contains(text, source.UnwrittenFields) {
				return errors.New(text)
			}
		}
	}
	return nil
}
