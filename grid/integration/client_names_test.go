package integration_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/client"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// Errors are the same values in both packages, and options and mutations have the same effect.
func TestValuesAreThoseOfPackageGrid(t *testing.T) {
	for i, pair := range [][2]error{
		{client.ErrNotFound, grid.ErrNotFound}, {client.ErrExists, grid.ErrExists}, {client.ErrConflict, grid.ErrConflict},
		{client.ErrUnmet, grid.ErrUnmet}, {client.ErrRange, grid.ErrRange}, {client.ErrWrongKind, grid.ErrWrongKind},
		{client.ErrInvalid, grid.ErrInvalid}, {client.ErrTooLarge, grid.ErrTooLarge}, {client.ErrNoSpace, grid.ErrNoSpace},
		{client.ErrScanRefused, grid.ErrScanRefused}, {client.ErrClaimed, grid.ErrClaimed}, {client.ErrLocked, grid.ErrLocked},
		{client.ErrSpaceConflict, grid.ErrSpaceConflict}, {client.ErrUnknownHandler, grid.ErrUnknownHandler},
		{client.ErrLineFull, grid.ErrLineFull}, {client.ErrUnavailable, grid.ErrUnavailable}, {client.ErrClosed, grid.ErrClosed},
		{client.ErrIndeterminate, grid.ErrIndeterminate}, {client.ErrPartial, grid.ErrPartial},
		{client.ErrLogin, grid.ErrLogin}, {client.ErrDenied, grid.ErrDenied},
		{client.ErrReadOnly, grid.ErrReadOnly}, {client.ErrLoading, grid.ErrLoading}, {client.ErrHeldBack, grid.ErrHeldBack},
	} {
		if pair[0] != pair[1] {
			t.Errorf("error %d: %v is not %v", i, pair[0], pair[1])
		}
	}
	op := func(o grid.WriteOption) (op space.Op) { o(&op); return op }
	for i, pair := range [][2]any{
		{op(client.WithLease(1)), op(grid.WithLease(1))}, {op(client.KeepLease()), op(grid.KeepLease())},
		{op(client.IfAbsent()), op(grid.IfAbsent())}, {op(client.IfPresent()), op(grid.IfPresent())},
		{op(client.IfVersion(1)), op(grid.IfVersion(1))}, {op(client.OrCreate()), op(grid.OrCreate())},
		{op(client.AllowScan()), op(grid.AllowScan())}, {op(client.Wait(1)), op(grid.Wait(1))},
		{client.Set("a", 1), grid.Set("a", 1)}, {client.Unset("a"), grid.Unset("a")},
		{client.Default("a", 1), grid.Default("a", 1)}, {client.Append("a", "b"), grid.Append("a", "b")},
		{client.Push("a", 1), grid.Push("a", 1)}, {client.Insert("a", 1), grid.Insert("a", 1)},
		{client.Remove("a", 1), grid.Remove("a", 1)}, {client.Lowest("a", 1), grid.Lowest("a", 1)},
		{client.Highest("a", 1), grid.Highest("a", 1)},
	} {
		if !reflect.DeepEqual(pair[0], pair[1]) {
			t.Errorf("part %d: %+v is not %+v", i, pair[0], pair[1])
		}
	}
}

// A program moves to package grid by changing an import, because every name is there too. Method and
// Service are in package processingunit.
func TestEveryNameIsInPackageGrid(t *testing.T) {
	full := exported(t, "..")
	for name := range exported(t, ".") {
		if !full[name] && name != "Method" && name != "Service" {
			t.Errorf("package grid lacks %s", name)
		}
	}
}

// exported returns the exported names of the package in a directory, without methods.
func exported(t *testing.T, dir string) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	accesstest.Must(t, err)
	names := map[string]bool{}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		accesstest.Must(t, err)
		ast.FileExports(file)
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv == nil {
					names[n.Name.Name] = true
				}
				return false
			case *ast.TypeSpec:
				names[n.Name.Name] = true
			case *ast.ValueSpec:
				for _, id := range n.Names {
					names[id.Name] = true
				}
			}
			return true
		})
	}
	return names
}
