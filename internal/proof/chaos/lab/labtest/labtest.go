// Package labtest runs the tests of a package inside of the private namespaces of
// package lab, against members that are built from this very tree. It also has what such
// tests share: starting members, waiting, dialing, running commands, and a background [Load].
//
// Where this process may not make namespaces the tests run where they are, and find
// out from the lab's rights what they cannot have.
package labtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// Main is the TestMain of a package: it builds the program if need be, enters the namespaces,
// runs the tests and ends the process. m is a *testing.M, or a wrapper that cleans up after it.
func Main(m interface{ Run() int }) {
	os.Exit(binarytest.Share(func() int { return run(m) })) //nolint:revive // as every TestMain
}

func run(m interface{ Run() int }) int {
	in, status, err := lab.Enter(context.Background()) // go test ends the process when it has had its time
	var refused *lab.RightsError
	switch {
	case errors.As(err, &refused):
		fmt.Fprintln(os.Stderr, refused)
		return m.Run()
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		return 1
	case in:
		return m.Run()
	}
	return status
}

// Open opens a lab whose members are this tree's, in a folder of the test, and ends
// it with the test.
func Open(t testing.TB, c lab.Config) *lab.Lab {
	t.Helper()
	c.Folder, c.Binary = t.TempDir(), binarytest.Path(t)
	l, err := lab.Open(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.End(); err != nil {
			t.Error(err)
		}
		if !t.Failed() {
			return
		}
		for _, m := range l.Present() {
			if p := m.Process(); p != nil {
				t.Logf("%s, %s: %s", m.Name(), m.State(), p.Tail())
			}
		}
	})
	return l
}
