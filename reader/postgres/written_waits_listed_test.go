package postgres_test

import (
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// Writes wait by themselves for an unknown trigger, and for the children of a table outside the reader. Those that neither
// concerns do not.
func TestWritesWaitForWhatIsListed(t *testing.T) {
	t.Parallel()
	h := openHotel(onSingle(t, hotelSchema+`;
		CREATE TABLE keys (stay int CONSTRAINT of_a_stay REFERENCES t);
		INSERT INTO t VALUES (1, 1, 2, 'ann');
		INSERT INTO keys VALUES (1);
		CREATE FUNCTION guard() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF NEW.stays < 0 THEN RAISE 'too few stays'; END IF; RETURN NEW; END $$;
		CREATE TRIGGER guard BEFORE UPDATE ON totals FOR EACH ROW EXECUTE FUNCTION guard()`, hotelTables("grid")))
	h.must(h.change("1", grid.Set("note", "late")))
	if waits := h.status().Waits; waits != nil {
		t.Errorf("a change of another column has waited: %v", waits)
	}
	_, err := h.stays.Delete(h.bounded(), 1)
	h.wantViolation(err, grid.ErrForeignKey, "of_a_stay")
	h.wantError(h.addToTotals(-1), grid.ErrCheck, "too few stays", `"guard"`)
	h.must(h.addToTotals(1))
	h.wantRow("SELECT stays FROM totals", "1")
	if got := fmt.Sprint(h.status().Waits); got != "[{t of_a_stay 1} {totals guard 2}]" {
		t.Errorf("the waits are %s", got)
	}
	h.converge()
}
