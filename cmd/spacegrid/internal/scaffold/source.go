package scaffold

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"

	"github.com/spacegrid/spacegrid/internal/sys/version"
)

const (
	// Module is the path of Spacegrid's module.
	Module = "github.com/spacegrid/spacegrid"
	// archiveName is the source that make dist puts beside the program, and into the packages.
	archiveName = "spacegrid-" + version.Program + "-source.tar.gz"
)

// ErrNoSource means that the command does not know where its source is.
var ErrNoSource = errors.New("the source of Spacegrid, which an application is built with, was not found: pass --source with the directory of a clone, " +
	"or with the file " + archiveName + " of the release archive")

var moduleLine = regexp.MustCompile(`(?m)^module ` + regexp.QuoteMeta(Module) + `\s*$`)

// Source is where an application gets Spacegrid from. One field is set.
type Source struct {
	// Version is what go install has fetched. The application requires it like any module, from the module cache.
	Version string
	// Clone is an absolute path. The application's go.mod refers to it, so it follows what is checked out there.
	Clone string
	// Archive is a file of a release. It is unpacked into the application, because a download may be deleted.
	Archive string
}

// Installation is what a command knows of how it was installed.
type Installation struct {
	Main       debug.Module // from its build information
	Executable string       // without symbolic links
	BuiltIn    string       // a directory in the clone that it was built from; empty if that was not recorded
	WorkDir    string
}

// Find returns the source of an installation, or [ErrNoSource]. Sources that must match the command come first.
func Find(in Installation) (Source, error) {
	if in.Main.Path == Module && in.Main.Sum != "" { // a build in a clone has a version too, but no checksum
		return Source{Version: in.Main.Version}, nil
	}
	bin := filepath.Dir(in.Executable)
	for _, dir := range []string{bin, filepath.Join(bin, "..", "share", "spacegrid")} {
		if s, err := At(filepath.Join(dir, archiveName)); err == nil {
			return s, nil
		}
	}
	for _, dir := range []string{in.BuiltIn, bin, in.WorkDir} {
		for ; filepath.IsAbs(dir) && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			if isClone(dir) {
				return Source{Clone: dir}, nil
			}
		}
	}
	return Source{}, ErrNoSource
}

// At returns the clone or the archive at a path.
func At(path string) (Source, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return Source{}, err
	}
	switch info, err := os.Stat(path); {
	case err != nil:
		return Source{}, err
	case !info.IsDir():
		return Source{Archive: path}, nil
	case !isClone(path):
		return Source{}, fmt.Errorf("%s is no clone of Spacegrid: it has no go.mod of the module %s", path, Module)
	}
	return Source{Clone: path}, nil
}

func isClone(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	return err == nil && moduleLine.Match(text)
}
