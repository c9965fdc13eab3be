//go:build proof

package provision_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// An update that would lose a field is refused before any process is replaced. With the rename declared, the update, a
// rollback and the removal of the declaration run under load, and no call fails or reads zero.
func TestUpdateKeepsFields(t *testing.T) {
	r := newRig(t, 3) // the restart of a single member would break the calls in flight
	const keys = "instances: {min: 4}"
	r.declare("--holds, first", keys)
	r.run("")
	r.awaitCount(4)
	r.expect(`write holds a {"seats":2}`, 0, "")
	before, stop := r.pids(), r.load(4, 0)

	r.declare("--holds, undeclared", keys)
	r.expect("unit update app", 1, "nothing was changed: space holds would lose the field seats: if it was renamed, tag the new one `grid:\"NAME,was=seats\"`")
	if !slices.Equal(r.pids(), before) {
		t.Fatalf("processes %v, before %v", r.pids(), before)
	}
	r.declare("--holds, renamed", keys)
	r.expect("unit update app", 0, "runs version")
	r.expect("unit rollback app", 0, "runs version")
	r.declare("--holds, undeclared", keys) // the space knows the new name by now
	r.expect("unit update app", 0, "runs version")
	if errs := stop(); len(errs) > 0 {
		t.Errorf("failed calls: %v", errs)
	}
}

// A version that cannot report its fields is updated with a warning.
func TestUpdateOfAnEarlierRelease(t *testing.T) {
	r := newRig(t, 1)
	r.must(os.WriteFile(filepath.Join(r.dir, "earlier"), nil, 0o600))
	r.declare("", "instances: {min: 2}")
	r.run("")
	r.awaitCount(2)
	r.load(12, 0)
	r.declare("--label, two", "instances: {min: 2}")
	r.expect("unit update app", 0, "cannot report its stored fields")
}
