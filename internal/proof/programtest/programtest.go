// Package programtest finds the programs that tests need besides Go. A test that lacks one is skipped,
// and says which Debian package to install. With SPACEGRID_REQUIRE=all, as in CI, it fails instead.
//
// Programs that CI does not install are optional: a test that lacks one is always skipped.
package programtest

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// Env is the variable that turns skips into failures. Its only value is "all".
const Env = "SPACEGRID_REQUIRE"

// source says where a program comes from.
type source struct {
	pkg      string // of Debian
	optional bool   // .ci/run does not install it
}

// programs has every program that a test may ask for.
var programs = map[string]source{
	"bash":            {pkg: "bash"},
	"curl":            {pkg: "curl"},
	"git":             {pkg: "git"},
	"ip":              {pkg: "iproute2"},
	"java":            {pkg: "default-jdk-headless"},
	"make":            {pkg: "make"},
	"mkfs.ext4":       {pkg: "e2fsprogs"},
	"mount":           {pkg: "mount"},
	"nft":             {pkg: "nftables"},
	"node":            {pkg: "nodejs"},
	"npm":             {pkg: "npm"},
	"pgbench":         {pkg: "postgresql"},
	"pgbouncer":       {pkg: "pgbouncer"},
	"ps":              {pkg: "procps"},
	"psql":            {pkg: "postgresql"},
	"python3":         {pkg: "python3-venv"},
	"redis-benchmark": {pkg: "redis-tools"},
	"redis-cli":       {pkg: "redis-tools"},
	"redis-server":    {pkg: "redis-server"},
	"sqlite3":         {pkg: "sqlite3"},
	"strace":          {pkg: "strace"},
	"tarantool":       {pkg: "tarantool"},

	"chromium":      {pkg: "chromium", optional: true},
	"haproxy":       {pkg: "haproxy", optional: true},
	"nginx":         {pkg: "nginx", optional: true},
	"prometheus":    {pkg: "prometheus", optional: true},
	"valkey-server": {pkg: "valkey-server", optional: true},
}

// systemDir has servers, and is not on the PATH of ordinary users.
const systemDir = "/usr/sbin"

// Names returns the programs that a test may ask for, in order.
func Names() []string { return slices.Sorted(maps.Keys(programs)) }

// Find returns the path of a program. If it is not installed, the test ends as with [Missing].
func Find(tb testing.TB, name string) string {
	tb.Helper()
	from, known := programs[name]
	if !known {
		tb.Fatalf("programtest: %s is not in the table of programs: add it with its package", name)
	}
	for _, file := range []string{name, filepath.Join(systemDir, name)} {
		path, err := exec.LookPath(file)
		if err == nil {
			return path
		}
	}
	remedy := "apt-get install " + from.pkg
	if from.optional {
		tb.Skip(notInstalled(name, remedy))
	}
	Missing(tb, name, remedy)
	return ""
}

// Need calls [Find] for each program. It is for tests that start them by name, or through a script.
func Need(tb testing.TB, names ...string) {
	tb.Helper()
	for _, name := range names {
		Find(tb, name)
	}
}

// Kafka ends the test unless Java is installed and dir has Kafka's jars.
func Kafka(tb testing.TB, dir string) {
	tb.Helper()
	Need(tb, "java")
	_, err := os.Stat(dir)
	if err != nil {
		Missing(tb, "Kafka", "apt-get install maven && make kafka-jars")
	}
}

// Missing skips the test because something is not installed, or fails it if Env says so. The remedy is
// the command that installs it.
func Missing(tb testing.TB, what, remedy string) {
	tb.Helper()
	switch required := os.Getenv(Env); required {
	case "":
		tb.Skip(notInstalled(what, remedy))
	case "all":
		tb.Fatalf("%s, and %s=all forbids skipping", notInstalled(what, remedy), Env)
	default:
		tb.Fatalf("programtest: %s is %q: set it to all, or leave it unset", Env, required)
	}
}

func notInstalled(what, remedy string) string {
	return fmt.Sprintf("%s is not installed (%s)", what, remedy)
}
