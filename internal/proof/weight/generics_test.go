package weight_test

import (
	"cmp"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"strings"
	"testing"
)

// The API's types reach no generic type of the engine or of Pebble. The compiler instantiates the methods of
// such a type again in every package that can reach it, even through private fields and methods, which costs
// each importer seconds. An interface on the reported path ends it, as in cluster.Node.
func TestTheAPIReachesNoGenericsOfTheEngine(t *testing.T) {
	const partitions, pebble = module + "/grid/space", "/cockroachdb/"
	archives := map[string]string{}
	for _, line := range goTool(t, "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", module+"/processingunit", module+"/grid/client") {
		path, file, _ := strings.Cut(line, " ")
		archives[path] = file
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(archives[path]) })
	find := func(root, engine string) string {
		path, name, _ := strings.Cut(root, ".")
		pkg, err := packages.Import(module + "/" + path)
		if err != nil {
			t.Fatal(err)
		}
		return pathToEngine(pkg.Scope().Lookup(name).Type(), root, engine)
	}
	for _, root := range []string{"grid.Grid", "grid.Tx", "grid.Batch", "grid.Space", "grid.View", "grid/client.Grid", "processingunit.Unit"} {
		if path := cmp.Or(find(root, partitions), find(root, pebble)); path != "" {
			t.Error(path)
		}
	}
	// A member's settings reach partitions through the released interface cluster.Store.
	if path := find("grid.Config", pebble); path != "" {
		t.Error(path)
	}
	if find("grid/space.Partition", partitions) == "" {
		t.Error("the search finds no generic type even in a partition")
	}
}

// pathToEngine searches breadth first, and returns the fields and methods that lead to a generic type of
// a package whose path contains engine, or "".
func pathToEngine(root types.Type, name, engine string) string {
	paths, queue := map[types.Type]string{root: name}, []types.Type{root}
	for ; len(queue) > 0; queue = queue[1:] {
		from := queue[0]
		if named, ok := from.(*types.Named); ok && named.TypeArgs().Len() > 0 {
			if strings.Contains(named.Obj().Pkg().Path(), engine) {
				return paths[from] + " reaches " + named.String()
			}
		}
		visitParts(from, func(step string, to types.Type) {
			if to = types.Unalias(to); paths[to] == "" {
				paths[to], queue = paths[from]+step, append(queue, to)
			}
		})
	}
	return ""
}

// visitParts visits the types that the declaration of a type names.
func visitParts(of types.Type, visit func(step string, part types.Type)) {
	switch of := of.(type) {
	case *types.Named:
		visit("", of.Origin().Underlying())
		for argument := range of.TypeArgs().Types() {
			visit("", argument)
		}
		for method := range of.Origin().Methods() {
			visit("."+method.Name()+"()", method.Type())
		}
	case *types.Interface:
		for method := range of.Methods() {
			visit("."+method.Name()+"()", method.Type())
		}
	case *types.Struct:
		for field := range of.Fields() {
			visit("."+field.Name(), field.Type())
		}
	case *types.Signature:
		visit("", of.Params())
		visit("", of.Results())
	case *types.Tuple:
		for variable := range of.Variables() {
			visit("", variable.Type())
		}
	case *types.Map:
		visit("", of.Key())
		visit("", of.Elem())
	case interface{ Elem() types.Type }:
		visit("", of.Elem())
	}
}
