//go:build proof

package harness

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// Every second member runs the program that was named, and what is none is refused.
func TestReleasedIsRunByEverySecondMember(t *testing.T) {
	dir := t.TempDir()
	programs := map[string]string{}
	for _, name := range []string{"ours", "released"} {
		programs[name] = filepath.Join(dir, name)
		if err := os.WriteFile(programs[name], []byte("#!/bin/sh\necho "+name+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := (&Released{filepath.Join(dir, "nothing")}).Check(); err == nil {
		t.Error("what is not there is taken for a program")
	}
	l, err := lab.Open(t.Context(), lab.Config{Folder: dir, Binary: programs["ours"], Members: 3, DiskBytes: NoDisks})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.End(); err != nil {
			t.Error(err)
		}
	}()
	r := Released{programs["released"]}
	if err := r.Check(); err != nil {
		t.Fatal(err)
	}
	r.Use(l)
	if err := l.StartAll(); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"ours", "released", "ours"} {
		if said, err := l.Member(i).Process().Output(t.Context()); err != nil || len(said) != 1 || said[0] != want {
			t.Errorf("m%d runs %v, %v", i+1, said, err)
		}
	}
}
