//go:build proof

package main

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"
)

// The demo starts its own executable for the members, which here is the test program.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == memberCommand {
		main()
	}
	m.Run()
}

// A small sale kills a leader, passes its check on three stores, and leaves no file behind.
func TestDemoProgramSurvivesAKill(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)

	var stdout, stderr bytes.Buffer
	status := runSale(t.Context(), strings.Fields("--seats 1500 --buyers 700 --seconds 3 --seed 7"), &stdout, &stderr)
	if status != exitOK || !strings.Contains(stderr.String(), "kill -9") {
		t.Fatalf("status %d\n%s%s", status, &stderr, &stdout)
	}

	for _, line := range []string{
		`seats +1500 `, `sold +[1-9]`, `killed +1 `, `sold twice +0 `, `lost sales +0 `, `phantom sales +0 `,
		`store differences +0 .* in 3 stores`, `result +passed +seed 7,`,
	} {
		if !regexp.MustCompile(`(?m)^` + line).Match(stdout.Bytes()) {
			t.Errorf("no line matches %q in\n%s", line, &stdout)
		}
	}
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory has %v, %v", left, err)
	}
}

// The help and mistakes in the command line start no sale.
func TestDemoProgramExplainsItsCommandLine(t *testing.T) {
	for _, c := range []struct {
		args   string
		status int
		says   string
	}{
		{"--help", exitOK, "seats of the venue (default 30000)"},
		{"--members 2", exitUsage, "--members 2: 3 to 5"},
		{"--seats 99", exitUsage, "--seats 99: 100 to"},
		{"--buyers 0", exitUsage, "--buyers 0: 1 to"},
		{"--seconds 601", exitUsage, "--seconds 601: 1 to 600"},
		{"--released old", exitUsage, "not defined: -released"},
		{"split", exitUsage, "subcommands of spacegrid demo"},
	} {
		var stdout, stderr bytes.Buffer
		status := runSale(t.Context(), strings.Fields(c.args), &stdout, &stderr)
		if status != c.status || stdout.Len() > 0 || !strings.Contains(stderr.String(), c.says) {
			t.Errorf("%s: status %d, want %d and %q\n%s%s", c.args, status, c.status, c.says, &stderr, &stdout)
		}
	}
}
