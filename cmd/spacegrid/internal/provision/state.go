package provision

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	versionDigits = 12
	// keptLogs is how many logs of ended workers stay. Every worker has a new name.
	keptLogs = 100
)

// stateDir is the directory in which a provisioner keeps what its successor needs.
type stateDir string

// savedState is the content of state.json.
type savedState struct {
	Current  string `json:"current"` // changes only when an update has succeeded
	Previous string `json:"previous,omitempty"`
	Rejected string `json:"rejected,omitempty"` // the version that was last rolled back
	Claim    string `json:"claim,omitempty"`    // the token of the last claim on the unit
	Joined   []int  `json:"joined,omitempty"`   // the members that have been seen in the cluster

	Schedules *scheduleNote `json:"schedules,omitempty"` // from the start of an update until its processes have settled
}

func (d stateDir) path(parts ...string) string {
	return filepath.Join(append([]string{string(d)}, parts...)...)
}

func (d stateDir) logPath(name string) string { return d.path("logs", name+".log") }

func (d stateDir) hasLog(name string) bool {
	_, err := os.Stat(d.logPath(name))
	return err == nil
}

// create makes the directory, and opens the file whose lock guards it.
func (d stateDir) create() (*os.File, error) {
	for _, sub := range []string{"versions", "processes", "logs"} {
		if err := os.MkdirAll(d.path(sub), 0o700); err != nil {
			return nil, fmt.Errorf("create the state directory (--state chooses another): %w", err)
		}
	}
	return os.OpenFile(d.path("lock"), os.O_CREATE|os.O_RDWR, 0o600)
}

func (d stateDir) load() (s savedState, err error) {
	if err = readJSON(d.path("state.json"), &s); errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	return s, err
}

func (d stateDir) save(s savedState) error { return writeJSON(d.path("state.json"), s) }

// addVersion copies the program of a command line, and returns the hash of the program and its
// arguments. It hashes the bytes that it copies, so a build that overwrites the file meanwhile
// cannot make the two differ. A relative path with a slash is relative to base.
func (d stateDir) addVersion(base string, run []string) (version string, err error) {
	if len(run) == 0 {
		return "", errors.New(`the key "run" is missing: give the program and its arguments, as in run: [./shop]`)
	}
	program := run[0]
	if strings.Contains(program, "/") && !filepath.IsAbs(program) {
		program = filepath.Join(base, program)
	}
	if program, err = exec.LookPath(program); err != nil {
		return "", fmt.Errorf("cannot run %s: %w (build it first, and write a file beside the declaration as ./NAME)", run[0], err)
	}
	source, err := os.Open(program)
	if err != nil {
		return "", err
	}
	defer source.Close()

	staging := d.path("versions", "new")
	if err := errors.Join(os.RemoveAll(staging), os.MkdirAll(filepath.Join(staging, "bin"), 0o700)); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(staging)) }()
	hash, name := sha256.New(), filepath.Base(program)
	if err := writeFile(filepath.Join(staging, "bin", name), io.TeeReader(source, hash), 0o700); err != nil {
		return "", err
	}
	if err := writeJSON(filepath.Join(staging, "run.json"), append([]string{name}, run[1:]...)); err != nil {
		return "", err
	}
	fmt.Fprintf(hash, "%q", run[1:])
	version = hex.EncodeToString(hash.Sum(nil))[:versionDigits]
	if _, err := d.command(version); err == nil {
		return version, nil
	}
	return version, os.Rename(staging, d.path("versions", version))
}

// command returns the command line that runs the copy of a version.
func (d stateDir) command(version string) (words []string, err error) {
	if err := readJSON(d.path("versions", version, "run.json"), &words); err != nil || len(words) == 0 {
		return nil, fmt.Errorf("there is no copy of version %s in %s", version, d.path("versions"))
	}
	words[0] = d.path("versions", version, "bin", words[0])
	return words, nil
}

// pruneVersions removes the copies of all other versions.
func (d stateDir) pruneVersions(keep ...string) error {
	entries, err := os.ReadDir(d.path("versions"))
	for _, e := range entries {
		if _, notHex := hex.DecodeString(e.Name()); notHex == nil && len(e.Name()) == versionDigits && !slices.Contains(keep, e.Name()) {
			err = errors.Join(err, os.RemoveAll(d.path("versions", e.Name())))
		}
	}
	return err
}

// pruneLogs removes the oldest logs of ended workers beyond keptLogs.
func (d stateDir) pruneLogs(ended func(name string) bool) error {
	entries, err := os.ReadDir(d.path("logs"))
	written := map[string]time.Time{}
	var names []string
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), ".log")
		if info, err := e.Info(); err == nil && name != e.Name() && ended(name) {
			names, written[name] = append(names, name), info.ModTime()
		}
	}
	slices.SortFunc(names, func(a, b string) int { return written[a].Compare(written[b]) })
	for _, name := range names[:max(len(names)-keptLogs, 0)] {
		err = errors.Join(err, os.Remove(d.logPath(name)))
	}
	return err
}

func readJSON[T any](path string, into *T) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("%s is damaged: %w", path, err)
	}
	return nil
}

func writeJSON[T any](path string, v T) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return writeFile(path, strings.NewReader(string(b)), 0o600)
}

// writeFile replaces a file atomically: it writes and syncs a temporary file, and renames it.
func writeFile(path string, content io.Reader, mode fs.FileMode) error {
	f, err := os.OpenFile(path+".tmp", os.O_CREATE|os.O_WRONLY|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
