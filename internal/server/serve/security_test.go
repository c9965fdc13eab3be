package serve

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/internal/network/cert"
)

// A member is secured automatically only if it is new, first and beyond loopback. There it is never
// open by default.
func TestWhichMembersAreClosed(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.MkdirAll("old/store", 0o700), cert.NewAuthority("joined/certs"), os.WriteFile("token", []byte("sgj_\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"--dir new":                          "is open",
		"--dir new --advertise m --insecure": "is open",
		"--dir new --advertise m":            "founds",
		"--dir old --secure":                 "founds",
		"--dir joined":                       "is closed",
		"--dir joined --secure":              "is closed",

		"--dir joined --join-token-file gone":             "is closed",
		"--dir new --advertise m --join-token-file token": "is closed",

		"--advertise m":                      "--dir",
		"--secure":                           "--dir",
		"--dir old --advertise m":            "--secure",
		"--dir new --advertise m --join n:1": "join token",
		"--dir old --advertise m --join n:1": "spacegrid join-token --admin DIR",
		"--dir new --tls-cert c --tls-key k": "add --secure",
		"--dir joined --insecure":            "cannot turn that off",
	} {
		var f Flags
		var c cobra.Command
		f.Register(&c)
		got := "is closed"
		switch err := errors.Join(c.ParseFlags(strings.Fields(line)), f.completeAddresses()); {
		case err != nil:
			got = err.Error()
		case f.Config.Security == nil:
			got = "is open"
		case f.security.createsCA:
			got = "founds"
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}
