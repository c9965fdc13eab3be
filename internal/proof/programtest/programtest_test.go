package programtest

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// recorder is a test that notes how it was ended.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Skip(args ...any) { r.end("skip: " + fmt.Sprint(args...)) }

func (r *recorder) Fatalf(format string, args ...any) { r.end("fail: " + fmt.Sprintf(format, args...)) }

func (r *recorder) end(outcome string) {
	r.outcome = outcome
	runtime.Goexit()
}

// A missing program skips with its package. It fails if all are required, unless CI does not install it.
func TestFind(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	installed := filepath.Join(dir, "sqlite3")
	err := os.WriteFile(installed, []byte("#!/bin/sh\n"), 0o700)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ program, required, want string }{
		{"sqlite3", "", installed},
		{"sqlite3", "all", installed},
		{"redis-cli", "", "skip: redis-cli is not installed (apt-get install redis-tools)"},
		{"redis-cli", "all", "fail: redis-cli is not installed (apt-get install redis-tools), and SPACEGRID_REQUIRE=all forbids skipping"},
		{"redis-cli", "1", `fail: programtest: SPACEGRID_REQUIRE is "1": set it to all, or leave it unset`},
		{"chromium", "all", "skip: chromium is not installed (apt-get install chromium)"},
		{"cobol", "", "fail: programtest: cobol is not in the table of programs: add it with its package"},
	} {
		t.Setenv(Env, c.required)
		r, done := &recorder{TB: t}, make(chan struct{})
		go func() {
			defer close(done)
			r.outcome = Find(r, c.program)
		}()
		<-done
		if r.outcome != c.want {
			t.Errorf("%s with %s=%s: got %q, want %q", c.program, Env, c.required, r.outcome, c.want)
		}
	}
}
