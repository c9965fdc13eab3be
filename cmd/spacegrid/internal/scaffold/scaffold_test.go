package scaffold

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/gotool"
)

func put(t *testing.T, path string, content []byte) string {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func starterFiles(t *testing.T, name string) map[string][]byte {
	t.Helper()
	files, err := Starter(name)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// Each way to install the command leads to its own source.
func TestFind(t *testing.T) {
	root := t.TempDir()
	at := func(path string) string { return filepath.Join(root, path) }
	put(t, at("clone/go.mod"), []byte("module "+Module+"\n"))
	put(t, at("other/go.mod"), []byte("module "+Module+"/tools\n"))
	const untagged = "v0.0.0-20260102030405-0123456789ab"
	built := debug.Module{Path: Module, Version: untagged}
	for name, c := range map[string]struct {
		in   Installation
		want Source
	}{
		"go install":   {Installation{Main: debug.Module{Path: Module, Version: untagged, Sum: "h1:x"}, WorkDir: at("clone")}, Source{Version: untagged}},
		"archive":      {Installation{Main: built, Executable: at("down/spacegrid"), WorkDir: at("clone")}, Source{Archive: put(t, at("down/"+archiveName), nil)}},
		"package":      {Installation{Main: built, Executable: at("usr/bin/spacegrid")}, Source{Archive: put(t, at("usr/share/spacegrid/"+archiveName), nil)}},
		"make install": {Installation{Main: built, Executable: at("go/bin/spacegrid"), BuiltIn: at("clone")}, Source{Clone: at("clone")}},
		"make build":   {Installation{Main: built, Executable: at("clone/bin/spacegrid"), BuiltIn: Module}, Source{Clone: at("clone")}},
		"a lone copy":  {Installation{Main: built, Executable: at("go/bin/spacegrid"), WorkDir: at("other")}, Source{}},
	} {
		if got, err := Find(c.in); got != c.want || errors.Is(err, ErrNoSource) != (c.want == Source{}) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

// The go command finds every package of a new application and of its tests, without a network. The package starter
// compiles and tests the same files.
func TestCreate(t *testing.T) {
	// A new module needs the go.mod files of the whole module graph. Building this one does not fetch them all.
	if _, err := gotool.Run(t.Context(), ".", []string{"GOWORK=off"}, "mod", "graph"); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOPROXY", "off")
	clone, err := At("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "my-shop")
	if err := Create(t.Context(), dir, starterFiles(t, "my-shop"), clone); err != nil {
		t.Fatal(err)
	}
	out, err := gotool.Run(t.Context(), dir, []string{"GOWORK=off"}, "list", "-mod=readonly", "-buildvcs=false", "-test", "-deps", "./...")
	if err != nil || !bytes.Contains(out, []byte("example.com/my-shop.test")) {
		t.Errorf("%s, %v", out, err)
	}
	checkSharesPackages(t, dir, clone.Clone)
	files, err := os.ReadDir(starterName)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if text, err := os.ReadFile(filepath.Join(dir, f.Name())); err != nil || bytes.Contains(text, []byte(starterName)) {
			t.Errorf("%s is missing, or lacks the name: %v", f.Name(), err)
		}
	}
	if err := Create(t.Context(), dir, starterFiles(t, "my-shop"), clone); err == nil || !strings.Contains(err.Error(), "is not empty") {
		t.Errorf("a second time: %v", err)
	}
}

// checkSharesPackages checks that an application finds its dependencies in the build cache once the command has been
// built. Apart from flags, the cache key of a package has its directory, files and imports, and its module's Go version.
func checkSharesPackages(t *testing.T, application, clone string) {
	t.Helper()
	packages := func(dir, main string) []string {
		const format = `{{if and .DepOnly .Module}}{{.ImportPath}} in {{.Dir}}, go {{.Module.GoVersion}}{{end}}`
		out, err := gotool.Run(t.Context(), dir, []string{"GOWORK=off"}, "list", "-buildvcs=false", "-deps", "-f", format, main)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Split(strings.TrimSpace(string(out)), "\n")
	}
	compiled := packages(clone, "./cmd/spacegrid")
	others := slices.DeleteFunc(packages(application, "."), func(pkg string) bool { return slices.Contains(compiled, pkg) })
	if len(others) != 1 || !strings.HasPrefix(others[0], Module+"/member in ") {
		t.Errorf("beyond the packages of the command, the application compiles %q, want only member", others)
	}
}

// A failure leaves nothing behind, and an archive cannot write outside the application.
func TestCreateUndoes(t *testing.T) {
	for file, want := range map[string]string{"../../../outside": "would be outside", "README": "is not the source"} {
		var b bytes.Buffer
		packed := gzip.NewWriter(&b)
		files := tar.NewWriter(packed)
		if err := errors.Join(files.WriteHeader(&tar.Header{Name: file}), files.Close(), packed.Close()); err != nil {
			t.Fatal(err)
		}
		parent := t.TempDir()
		err := Create(t.Context(), filepath.Join(parent, "shop"), starterFiles(t, "shop"), Source{Archive: put(t, filepath.Join(t.TempDir(), "a.tar.gz"), b.Bytes())})
		if left, _ := os.ReadDir(parent); err == nil || !strings.Contains(err.Error(), want) || len(left) > 0 {
			t.Errorf("%s: %v, and %v is left", file, err, left)
		}
	}
}

// A new repository counts as empty, and outlives a failure.
func TestClaimKeepsARepository(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, ".git"), 0o700); err != nil {
		t.Fatal(err)
	}
	undo, err := claim(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(writeFiles(dir, starterFiles(t, "shop")), undo()); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 || left[0].Name() != ".git" {
		t.Errorf("%v is left: %v", left, err)
	}
}
