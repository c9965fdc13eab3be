//go:build linux

package deploy_test

import (
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// In the unit's environment, a Go program that crashes ends in a way that systemd restarts, and one
// that exits with the status of a wrong setting does not.
func TestUnitRestartsAfterACrash(t *testing.T) {
	const variable = "TEST_ENDING"
	endings := map[string]func(){
		"panic":         func() { panic("crash") },
		"fatal error":   new(sync.Mutex).Unlock,
		"SIGABRT":       func() { syscall.Kill(os.Getpid(), syscall.SIGABRT) },
		"wrong setting": func() { os.Exit(2) },
	}
	if end := endings[os.Getenv(variable)]; end != nil {
		go end()
		time.Sleep(time.Minute)
		return
	}
	text, err := os.ReadFile("linux/spacegrid.service")
	if err != nil {
		t.Fatal(err)
	}
	unit := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(line, "=")
		unit[key] = append(unit[key], strings.Fields(value)...)
	}
	if !slices.Equal(unit["LimitCORE"], []string{"0"}) {
		t.Error("a crash may write the member's memory to a core file")
	}
	for name := range endings {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -c 0 && exec "$@"`, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(unit["Environment"], variable+"="+name)
		out, err := cmd.CombinedOutput()
		restarts := err != nil && !slices.Contains(unit["RestartPreventExitStatus"], strconv.Itoa(cmd.ProcessState.ExitCode()))
		if crash := name != "wrong setting"; restarts != crash || strings.Contains(string(out), name) != crash {
			t.Errorf("%s: %v, restarted: %t\n%.80s", name, err, restarts, out)
		}
	}
}
