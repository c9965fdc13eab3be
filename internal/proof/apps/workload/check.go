package workload

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Condition is a statement about the tables.
type Condition struct {
	Says string
	// Violations is a query for the rows that contradict it.
	Violations string
	// Args are the query's named arguments.
	Args pgx.NamedArgs
}

// Equal returns the condition that two queries have the same rows, each equally often.
func Equal(says, got, want string, args pgx.NamedArgs) Condition {
	return Condition{Says: says, Args: args, Violations: fmt.Sprintf(`WITH got AS (%s), want AS (%s)
		SELECT 'unexpected', * FROM (TABLE got EXCEPT ALL TABLE want) a
		UNION ALL SELECT 'missing', * FROM (TABLE want EXCEPT ALL TABLE got) b`, got, want)}
}

// Check returns an error for the first condition that does not hold, with one row that contradicts it.
func Check(ctx context.Context, db *pgx.Conn, conditions []Condition) error {
	for _, c := range conditions {
		var row string
		// The query is materialized, so that the limit does not lead the planner to nested loops.
		err := db.QueryRow(ctx, "WITH v AS MATERIALIZED ("+c.Violations+") SELECT v::text FROM v LIMIT 1", c.Args).Scan(&row)
		if err == nil {
			return fmt.Errorf("workload: the tables are wrong: it does not hold that %s: %s", c.Says, row)
		} else if !errors.Is(err, pgx.ErrNoRows) {
			return fmt.Errorf("workload: check that %s: %w", c.Says, err)
		}
	}
	return nil
}
