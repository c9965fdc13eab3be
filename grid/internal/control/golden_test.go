package control

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// firstForms are forms that are kept or sent, as they are at the first level.
func firstForms(t *testing.T) map[string][]byte {
	forms := map[string][]byte{}
	for _, c := range everyCommand() {
		forms["command "+reflect.TypeOf(c).Elem().Name()] = EncodeCommand(c)
	}
	c := formedControl(t, 3)
	for _, command := range everyCommand() {
		switch command.(type) {
		case *CreateSpace, *AlterSpace, *SetSink, *SetReplicas, *MendReplica:
			forms["reply to "+reflect.TypeOf(command).Elem().Name()] = c.Apply(EncodeCommand(command))
		}
	}
	var w bytes.Buffer
	if err := c.Snapshot(&w); err != nil {
		t.Fatal(err)
	}
	forms["control state"] = w.Bytes()
	return forms
}

// At the first level every byte is as version 0.1.0-dev has written it: the file was made by that
// version, with this test and WRITE_FIRST_FORMS set. Members of both can then read each other.
func TestFirstLevelWritesWhatTheFirstReleaseWrote(t *testing.T) {
	name := filepath.Join("testdata", "level0.txt")
	forms := firstForms(t)
	if os.Getenv("WRITE_FIRST_FORMS") != "" {
		var lines []string
		for what, b := range forms {
			lines = append(lines, what+"\t"+hex.EncodeToString(b)+"\n")
		}
		slices.Sort(lines)
		if err := os.WriteFile(name, []byte(strings.Join(lines, "")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		what, want, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		if got := hex.EncodeToString(forms[what]); got != want {
			t.Errorf("%s:\n%s, was\n%s", what, got, want)
		}
	}
}
