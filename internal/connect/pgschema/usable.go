package pgschema

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

func (t *Table) readStorage(ctx context.Context, conn *pgx.Conn) (err error) {
	if t.Problem == "" {
		t.storage, err = t.described.ReadStorage(ctx, conn, t.Key)
	}
	return err
}

// WhyUnusable says why a reader refuses a table of Schema under an owner, or returns "".
func (t *Table) WhyUnusable(owner source.Owner) string {
	err := t.storage.CheckReplicable()
	if owner == source.OwnerGrid { // it is followed only if it can be
		err = t.storage.CheckWritable()
	}
	if err == nil {
		return t.Problem
	}
	return strings.ReplaceAll(err.Error(), "\n", "; ")
}
