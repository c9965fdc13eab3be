package serve

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const aToken = "sgj_0123456789abcdefghijklmnopqrstuvwxyz"

// loadSettings loads a member's settings from a command line, the environment and a file.
func loadSettings(t *testing.T, file string, args ...string) (*Process, error) {
	t.Helper()
	var p Process
	var c cobra.Command
	p.Register(&c)
	p.Settings.Register(c.Flags())
	if err := errors.Join(os.WriteFile("f.yaml", []byte(file), 0o600), c.ParseFlags(append(args, "--config", "f.yaml"))); err != nil {
		t.Fatal(err)
	}
	return &p, p.Settings.Load()
}

// shown returns what config show prints.
func shown(s *Settings, origin bool) (text string) {
	for _, x := range s.Show() {
		text += x.YAML(origin) + "\n"
	}
	return text
}

// given returns the lines of config show that are not defaults.
func given(s *Settings, origin bool) string {
	var lines []string
	for line := range strings.Lines(shown(s, origin)) {
		if !strings.HasPrefix(line, "#") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return strings.Join(lines, "; ")
}

// Every flag can be set by its variable and in the file, with the effect that it has on the command
// line. What config show prints, given as the file, prints the same.
func TestEveryFlagRoundTrips(t *testing.T) {
	t.Chdir(t.TempDir())
	samples := []string{"no", "007", "null", "-", `a #b: "c" \ é`, "[::1]:7382,b:2", "true", "12", "1m30s", "2026-12-29T11:47:00Z", "wait", "512MiB"}
	all, _ := loadSettings(t, "")
	all.Settings.flags.VisitAll(func(f *pflag.Flag) {
		tried := f.Name == configFlag
		for _, text := range samples {
			if f.Name == configFlag || isList(f) && strings.Contains(text, " ") || f.Value.Set(text) != nil {
				continue
			}
			tried = true
			byFlag, err := loadSettings(t, "", "--"+f.Name+"="+text)
			byFile, fileErr := loadSettings(t, shown(&byFlag.Settings, true))
			t.Setenv(variableOf(f.Name), text)
			byVariable, variableErr := loadSettings(t, "")
			t.Setenv(variableOf(f.Name), "")
			if err := errors.Join(err, fileErr, variableErr); err != nil {
				t.Fatalf("%s=%s: %v", f.Name, text, err)
			}
			for _, p := range []*Process{byFile, byVariable} {
				if shown(&p.Settings, false) != shown(&byFlag.Settings, false) || !reflect.DeepEqual(p.Flags, byFlag.Flags) { //nolint:govet // the flags hold no error here
					t.Errorf("--%s=%s shows as %s, and came back as %s", f.Name, text, given(&byFlag.Settings, true), given(&p.Settings, true))
				}
			}
		}
		if !tried {
			t.Errorf("--%s takes none of the samples: add one", f.Name)
		}
	})
}

// A flag overrides its variable, which overrides the file. Variables of Kubernetes, Docker and the
// command line's login are no settings.
func TestPrecedence(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, value := range map[string]string{
		"ZONE": "variable", "JOIN": "b:1, c:1", "CLUSTER": "", "NAME": "/web/spacegrid",
		"PORT": "tcp://10.0.0.1:7379", "SERVICE_HOST": "10.0.0.1", "ADDR": "a:1", "ADMIN": "/data", "TOKEN": aToken, "JOIN_TOKEN": aToken,
	} {
		t.Setenv("SPACEGRID_"+name, value)
	}
	p, err := loadSettings(t, "zone: file\njoin: [a:1]\ncluster: file\n", "--zone", "flag")
	const want = "cluster: file  # f.yaml:3; join: [b:1, c:1]  # $SPACEGRID_JOIN; zone: flag  # flag"
	if got := given(&p.Settings, true); err != nil || got != want {
		t.Errorf("%s, %v; want %s", got, err, want)
	}
}

// A file is read as it was meant, or refused with the line and the cause. No secret is quoted.
func TestFilesAsPeopleWriteThem(t *testing.T) {
	t.Chdir(t.TempDir())
	for file, want := range map[string]string{
		"":                                "",
		"# nothing\n---\nzone:\n---\n":    "",
		"\ufeffname: 007\r\nzone: no\r\n": "name: 007; zone: no",
		"\xff\xfez\x00o\x00n\x00e\x00:\x00 \x00a\x00":                   "zone: a",
		"join: a:1\nallow_host: a, b":                                   "allow-host: [a, b]; join: [a:1]",
		"join:\n  - a:1\n  - b:1":                                       "join: [a:1, b:1]",
		"expect: 010\nsecure: yes":                                      "expect: 10; secure: true",
		`{"name": "m1", "expect": 3}`:                                   "expect: 3; name: m1",
		"zone: &z a\ncluster: *z":                                       "cluster: a; zone: a",
		"restore-from: s3://key:secret@b?access-key=env:A&secret-key=x": `restore-from: "s3://REDACTED@b?access-key=env:A&secret-key=REDACTED"`,

		"name: a\nexpcet: 3":              `f.yaml: line 2: unknown key "expcet"; the nearest is "expect"`,
		"port-base: 1\n\nport_base: 2":    `f.yaml: line 3: the key "port-base" is repeated; it first appears on line 1`,
		"alarm_lag: 5":                    "f.yaml: line 1: alarm-lag: the duration 5 has no unit: write 5s, 5m or 5h",
		"drain-delay: 5":                  "f.yaml: line 1: drain-delay: the duration 5 has no unit: write 5s, 5m or 5h",
		"a: b\nc:\u00a0d\ne: f":           "f.yaml: line 2: could not find expected ':' (the file has a no-break space, U+00A0: replace it with a plain one)",
		"expect: three":                   `f.yaml: line 1: expect: "three" is not a whole number`,
		"secure: maybe":                   `f.yaml: line 1: secure: "maybe" is neither true nor false`,
		"zone: [a, b]":                    "f.yaml: line 1: zone: expected one value, not a list or a mapping",
		"zone: a\n---\nzone: b":           "f.yaml: line 2: a second YAML document begins; the file must have only one",
		"zone: \xe9a":                     "f.yaml: incomplete UTF-8 octet sequence (save the file as UTF-8)",
		"join-token: " + aToken:           `f.yaml: line 1: unknown key "join-token"; the nearest is "join-token-file"`,
		"join-token-file: " + aToken:      "f.yaml: line 1: join-token-file: the value is a token, which no setting takes: put it into a file, and name that file",
		aToken:                            `f.yaml: line 1: expected lines of the form "key: value", with a space after the colon`,
		strings.Repeat("#", 1<<20) + "\n": "configuration file: read f.yaml: the file is larger than 1 MiB",
	} {
		p, err := loadSettings(t, file)
		got := given(&p.Settings, false)
		if usage, ok := errors.AsType[UsageError](err); ok {
			got = usage.Error()
		}
		if got != want {
			t.Errorf("%.60q:\n got %s\nwant %s", file, got, want)
		}
	}
}

// A program takes the variables of its role and ignores the others. The variables of a client's
// login keep their own rules.
func TestVariablesOfMembersAndWorkers(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, value := range map[string]string{"ADDR": "a:1", "USER": "ann", "TOKEN_FILE": "token", "DIR": "data", "CONFIG": "f.yaml"} {
		t.Setenv("SPACEGRID_"+name, value)
	}
	for _, c := range []struct{ args, file, want string }{
		{"", "", "dir: data"},
		{"--worker", "user: bob", "token-file: token; worker: true"},
		{"--worker", "addr: b:1", "addr: [b:1]; token-file: token; worker: true"},
		{"", "worker: true", "addr: [a:1]; token-file: token; worker: true"},
		{"--worker", "expect: 3", "--expect is for members; a worker finds them with --addr (expect is set by f.yaml:1)"},
	} {
		var p Program
		command := p.Command()
		err := errors.Join(os.WriteFile("f.yaml", []byte(c.file), 0o600), command.ParseFlags(strings.Fields(c.args)), command.PreRunE(command, nil))
		got := given(&p.Settings, false)
		if err != nil {
			got = fmt.Sprint(err)
		}
		if got != c.want {
			t.Errorf("%q with %q:\n got %s\nwant %s", c.args, c.file, got, c.want)
		}
	}
}
