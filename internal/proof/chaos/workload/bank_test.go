//go:build proof

package workload_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
	"github.com/spacegrid/spacegrid/internal/proof/check"
)

func TestAnAccountIsLostOnlyIfItsOpeningWasAcknowledged(t *testing.T) {
	accounts := []workload.Row{{Key: "a", Number: 100}, {Key: "b", Number: 100}}
	// The missing account counts twice, since a final read is checked both as a read and as the end state.
	for opening, want := range map[check.Outcome]struct{ lost, unknown int }{check.Done: {lost: 2}, check.Refused: {unknown: 1}} {
		h := workload.NewHistory(nil)
		for _, op := range []*workload.Op{
			{Kind: "open", Key: "bank", Rows: accounts, Outcome: opening},
			{Kind: "final", Key: "bank", Rows: accounts[:1], Outcome: check.Done},
			{Kind: "receipts", Key: "run/0", Outcome: check.Done},
		} {
			if err := h.Record(op); err != nil {
				t.Fatal(err)
			}
		}
		v := new(workload.Bank).Judge(h)
		if v.AckedLost != want.lost || v.Unknown != want.unknown {
			t.Errorf("opening %v: %d lost and %d unknown, want %+v", opening, v.AckedLost, v.Unknown, want)
		}
	}
}
