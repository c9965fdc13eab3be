package integration_test

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// A dialled user's transaction that publishes without the right fails before its commit.
func TestPublishInATransactionChecksRights(t *testing.T) {
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	token := accesstest.Add(t, g, "ann", "write:default publish:news")
	client, err := grid.DialWith(t.Context(), grid.Login{CAFile: ca, Token: token}.Dial, g.Node().Addr())
	must(t, err)
	defer client.Close()
	for channel, want := range map[string]error{"news": nil, "payroll": grid.ErrDenied} {
		err := client.Transact(t.Context(), func(tx *grid.Tx) error {
			return errors.Join(tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte(channel), Value: []byte("1")}), tx.Publish(channel, nil))
		})
		unwritten := g.Transact(t.Context(), func(tx *grid.Tx) error {
			_, err := tx.Read(grid.DefaultSpace, []byte(channel))
			return err
		})
		if !errors.Is(err, want) || (unwritten == nil) != (want == nil) {
			t.Errorf("channel %s: %v, want %v; the read of its write: %v", channel, err, want, unwritten)
		}
	}
}
