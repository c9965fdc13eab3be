//go:build proof

package main

import "testing"

// The scripts that keep a cluster busy for seconds or fill a file system pass too. They have the commands
// of TestScripts.
func TestScriptsThatAreSlow(t *testing.T) {
	t.Parallel()
	runScripts(t, "testdata/slow")
}
