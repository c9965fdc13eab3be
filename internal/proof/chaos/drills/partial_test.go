//go:build proof

package drills

import (
	"context"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

func queryPartial(t *testing.T) trouble {
	s, _ := stock(t)
	s.run(`psql "$SHOP_DSN" -c "CREATE TABLE parts (id int PRIMARY KEY, note text); INSERT INTO parts VALUES (1, 'x')"
		spacegrid reader add parts --config '{dsn: "env:SHOP_DSN", tables: [{table: parts, load: on-miss, columns: [{name: note}]}]}' --wait`)
	u := processingunit.New("count")
	processingunit.Every(u, "parts", "@every 1s", func(ctx context.Context, job *processingunit.Job[processingunit.Tick]) error {
		return job.Done(ctx, func(tx *grid.Tx) error {
			_, err := tx.Query("parts", nil)
			return err
		})
	}, processingunit.WorkOptions{})
	s.work(u)
	return trouble{s, "unit count", func() { s.run("spacegrid reader remove parts") }}
}
