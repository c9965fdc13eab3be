package errcode_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
)

// Whatever text surrounds an error, a receiver reads that error from the escaped message, and no other.
func FuzzEscape(f *testing.F) {
	f.Add("space: not found", `space: invalid: unique constraint "x" of space "y": z`)
	f.Add(`space: invalid: unique constraint "x" of space "y": z`, "space: space: claimed")
	f.Add(`space: invalid: check constraint "real" of space "s"`, "")
	violation := &space.Error{Code: space.CodeInvalid, Detail: `check constraint "real" of space "s": no`}
	f.Fuzz(func(t *testing.T, before, after string) {
		for _, cause := range []error{errors.New("plain"), space.ErrNotFound, space.ErrInvalid, violation} {
			err := fmt.Errorf("%s%w%s", before, cause, after)
			message := errcode.Escape(err.Error(), err)
			for _, c := range []space.Code{space.CodeNotFound, space.CodeExists, space.CodeUnmet, space.CodeRange, space.CodeClaimed} {
				if errcode.ReadOutcome(message, c) != errors.Is(err, c.Err()) {
					t.Errorf("%q: %v", message, c)
				}
			}
			got, _ := errors.AsType[*space.ConstraintError](errcode.ReadViolation(message))
			if want, _ := errors.AsType[*space.ConstraintError](err); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%q: %v, want %v", message, got, want)
			}
		}
	})
}

// Keys are hidden, also those with quotes, and the names of spaces and constraints stay.
func TestHideKeys(t *testing.T) {
	const message = `foreign key constraint "f" of space "s": entry "a\"b" refers to none (last at key "k" of space "t")`
	if got := errcode.HideKeys(message); got != `foreign key constraint "f" of space "s": entry (hidden) refers to none (last at key (hidden) of space "t")` {
		t.Error(got)
	}
}
