package main

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/sys/version"
)

// The program says its release in one word, to people and to programs.
func TestVersion(t *testing.T) {
	say := func(args ...string) []byte {
		var out bytes.Buffer
		if code := run(t.Context(), append([]string{"version"}, args...), strings.NewReader(""), &out, io.Discard); code != cli.ExitOK {
			t.Fatalf("status %d", code)
		}
		return out.Bytes()
	}
	if words := strings.Fields(string(say())); len(words) < 2 || words[1] != version.Program {
		t.Errorf("%q", words)
	}
	var v versionInfo
	if err := json.Unmarshal(say("-o", "json"), &v); err != nil || v.Version != version.Program {
		t.Errorf("%+v, %v", v, err)
	}
}
