package scaffold

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/gotool"
	"github.com/spacegrid/spacegrid/internal/sys/version"
)

// CopyDir is where an application keeps the source from an archive.
const CopyDir = "third_party/spacegrid"

var goLine = regexp.MustCompile(`(?m)^go \S+$`)

// dependency is Spacegrid as a go.mod names it.
type dependency struct {
	version string
	dir     string // has its source now
	replace string // the path of a replace directive, or empty
	sums    string // its own lines of a go.sum
}

// writeModule writes go.mod and go.sum. The checksums start as Spacegrid's own, so the application gets the versions
// that were tested, and needs no checksum database.
func writeModule(ctx context.Context, dir, name string, from Source) error {
	d, err := resolve(ctx, dir, from)
	if err != nil {
		return err
	}
	theirs, err := os.ReadFile(filepath.Join(d.dir, "go.mod"))
	if err != nil {
		return err
	}
	sums, err := os.ReadFile(filepath.Join(d.dir, "go.sum"))
	if err != nil {
		return err
	}
	mod := fmt.Appendf(nil, "module example.com/%s\n\n%s\n\nrequire %s %s\n", name, goLine.Find(theirs), Module, d.version)
	if d.replace != "" {
		mod = fmt.Appendf(mod, "\nreplace %s => %q\n", Module, d.replace)
	}
	if err := errors.Join(writeFile(dir, "go.mod", mod), writeFile(dir, "go.sum", append(sums, d.sums...))); err != nil {
		return err
	}
	// Unlike go mod tidy, this does not download what only the tests of other modules need.
	if _, err := gotool.Run(ctx, dir, []string{"GOWORK=off"}, "list", "-mod=mod", "-buildvcs=false", "-deps", "-test", "."); err != nil {
		return fmt.Errorf("get the modules that the application needs: %w", err)
	}
	return nil
}

func resolve(ctx context.Context, dir string, from Source) (dependency, error) {
	switch {
	case from.Clone != "":
		return dependency{version: "v" + version.Program, dir: from.Clone, replace: from.Clone}, nil
	case from.Archive != "":
		d := dependency{version: "v" + version.Program, dir: filepath.Join(dir, CopyDir), replace: "./" + CopyDir}
		if err := unpack(from.Archive, d.dir); err != nil {
			return d, fmt.Errorf("unpack %s: %w", from.Archive, err)
		}
		if !isClone(d.dir) {
			return d, fmt.Errorf("%s is not the source of Spacegrid: pass the file %s", from.Archive, archiveName)
		}
		return d, nil
	}
	return download(ctx, dir, from.Version)
}

// download finds a version in the module cache, or fetches it again. No checksum database knows the module.
func download(ctx context.Context, dir, v string) (dependency, error) {
	var m struct {
		Dir      string `json:"Dir"`
		Sum      string `json:"Sum"`
		GoModSum string `json:"GoModSum"`
	}
	out, err := gotool.Run(ctx, dir, []string{"GOWORK=off", "GONOSUMDB=" + Module}, "mod", "download", "-json", Module+"@"+v)
	if err == nil {
		err = json.Unmarshal(out, &m)
	}
	if err != nil {
		return dependency{}, fmt.Errorf("%s@%s is no longer in the module cache, and cannot be fetched (set GOPRIVATE as for go install, or pass --source): %w\n%s", Module, v, err, out)
	}
	return dependency{version: v, dir: m.Dir, sums: fmt.Sprintf("%[1]s %[2]s %[3]s\n%[1]s %[2]s/go.mod %[4]s\n", Module, v, m.Sum, m.GoModSum)}, nil
}
