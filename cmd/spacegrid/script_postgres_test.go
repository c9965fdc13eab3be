package main

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// postgresServer is the server of all tests that do not end theirs.
var postgresServer postgrestest.Shared

// scriptDatabaseKey is the key of a *scriptDatabase among the values of a script.
type scriptDatabaseKey struct{}

// scriptDatabase is the database of a script.
type scriptDatabase struct {
	dsn   string
	alone *pgtest.Server // nil: it is on the server that all share
	// restore puts back the files of that server as they were saved.
	restore func() error
}

// scriptPostgres gives a script a database of a real PostgreSQL.
func scriptPostgres(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: postgres database NAME | start NAME | stop | restart | save | restore | query SQL")
	}
	at := ts.Value(scriptDatabaseKey{}).(*scriptDatabase)
	switch {
	case args[0] == "database" && len(args) == 2:
		at.dsn = postgresServer.Server(scriptTest(ts)).NewDatabase(scriptTest(ts))
		ts.Setenv(args[1], at.dsn)
	case args[0] == "start" && len(args) >= 2:
		s := postgrestest.Start(scriptTest(ts), args[2:]...)
		ts.Defer(func() { ts.Check(s.Close()) })
		at.alone, at.dsn = s, s.DSN("postgres")
		ts.Setenv(args[1], at.dsn)
	case args[0] == "query" && len(args) == 2 && at.dsn != "":
		rows, err := queryColumn(at.dsn, args[1])
		ts.Check(err)
		for _, row := range rows {
			fmt.Fprintln(ts.Stdout(), row)
		}
	case args[0] == "stop" && at.alone != nil:
		ts.Check(at.alone.Stop())
	case args[0] == "restart" && at.alone != nil:
		ts.Check(at.alone.Restart())
	case args[0] == "save" && at.alone != nil:
		var err error
		at.restore, err = at.alone.Save()
		ts.Check(err)
	case args[0] == "restore" && at.restore != nil:
		ts.Check(at.restore())
	default:
		ts.Fatalf("there is nothing that could %s", args[0])
	}
}

// queryColumn returns the first column of what a statement returns.
func queryColumn(dsn, sql string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptPatience)
	defer cancel()
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		var v any
		err := row.Scan(&v)
		return fmt.Sprint(v), err
	})
}
