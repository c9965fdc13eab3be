package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/scaffold"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// filesForTables returns the files of an application for some tables of a database, or for all that can be used. from is a
// connection string, or says where one is. routeBy is a column, or empty.
func (a *app) filesForTables(ctx context.Context, name, from string, tables []string, owner source.Owner, routeBy string) (_ map[string][]byte, err error) {
	dsn := from
	if strings.HasPrefix(from, "env:") || strings.HasPrefix(from, "file:") {
		if dsn, err = sinkkinds.LoadDSN(from); err != nil {
			return nil, err
		}
	}
	described, err := pgtable.ReadSchema(ctx, dsn, tables)
	if err != nil {
		return nil, err
	}
	var application *scaffold.Tables
	if routeBy == "" {
		application = scaffold.ForTables(described, owner)
	} else if application, err = scaffold.RoutedTables(described, owner, routeBy); err != nil {
		return nil, err
	}
	if len(tables) > 0 && len(application.LeftOut) > 0 {
		return nil, fmt.Errorf("not all of these tables can be used:\n  %s", strings.Join(application.LeftOut, "\n  "))
	}
	application.AdviseOnValues(ctx, dsn)
	for _, why := range application.LeftOut {
		a.Notef("left out: %s", why)
	}
	for _, advice := range application.Advice {
		a.Notef("%s", advice)
	}
	return application.Files(name)
}
