package rebuild

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// program says when it starts and stops. It ends at once if its version is "crash".
const program = `package main

import (
	"os"
	"os/signal"
	"syscall"
)

func main() {
	const version = %s
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	println("started", version, os.Args[1], os.Getenv("WORD"))
	if version == "crash" {
		os.Exit(3)
	}
	<-stop
	println("stopped", version)
}
`

// A change restarts the program, a compile error leaves it running, and one that has ended returns after a change. The
// notes go to a file in the watched directory, which must not keep it busy.
func TestRun(t *testing.T) {
	t.Setenv("GOWORK", "off")
	dir := t.TempDir()
	save := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save("go.mod", "module example.com/a\n")
	save("main.go", fmt.Sprintf(program, `"one"`))
	log, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	await := func(want string) string {
		t.Helper()
		for end := time.Now().Add(2 * time.Minute); ; time.Sleep(pollEvery / 10) {
			if text, _ := os.ReadFile(log.Name()); strings.Contains(string(text), want) {
				return string(text)
			} else if time.Now().After(end) {
				t.Fatalf("%q is not in:\n%s", want, text)
			}
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		c := Config{Dir: dir, Program: filepath.Join(dir, ".bin", "a"), Args: []string{"arg"}, Env: []string{"WORD=word"}, Out: log, Err: log}
		if err := Run(ctx, c); err != nil {
			t.Error(err)
		}
	})
	await("started one arg word")
	save("main.go", fmt.Sprintf(program, "mistake"))
	if text := await("the previous version keeps running"); !strings.Contains(text, "undefined: mistake") || strings.Contains(text, "stopped") {
		t.Errorf("after a compile error:\n%s", text)
	}
	save("main.go", fmt.Sprintf(program, `"crash"`))
	await("stopped one\nstarted crash")
	await("the program has ended (exit status 3)")
	save("main.go", fmt.Sprintf(program, `"two"`))
	await("started two")
	cancel()
	running.Wait()
	if text := await("stopped two"); strings.Count(text, "started") != 3 {
		t.Errorf("it was started too often:\n%s", text)
	}
}
