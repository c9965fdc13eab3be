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
	lookup := exportedTypes(t)
	find := func(root, engine string) string {
		return pathTo(lookup(root), root, func(instance *types.Named) bool { return strings.Contains(instance.Obj().Pkg().Path(), engine) })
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

// The types that most packages use reach no instance of this module's generic types that has methods, because each of
// those packages would compile them again. Put an interface on the reported path, as in processingunit.Room, or turn
// the methods into functions, as in package cutmap.
func TestCommonTypesReachNoGenericMethods(t *testing.T) {
	lookup := exportedTypes(t)
	for _, root := range []string{
		"grid.Grid", "grid.Config", "grid.Tx", "grid.Batch", "grid/client.Grid", "grid/gridtest.Cluster", "grid/space.Partition", "processingunit.Unit",
	} {
		if path := pathTo(lookup(root), root, hasOwnMethods); path != "" {
			t.Error(path)
		}
	}
	if root := "internal/admin/room.Room"; pathTo(lookup(root), root, hasOwnMethods) == "" {
		t.Error("the search finds no grid.Space even in a waiting room")
	}
}

// hasOwnMethods reports whether an instance is of a type of this module, and has declared or promoted methods.
// friend.Access does not count: its one method is empty, and is all that it exists for.
func hasOwnMethods(instance *types.Named) bool {
	if path := instance.Obj().Pkg().Path(); !strings.HasPrefix(path, module+"/") || path == module+"/internal/sys/friend" {
		return false
	}
	return types.NewMethodSet(instance).Len()+types.NewMethodSet(types.NewPointer(instance)).Len() > 0
}

// exportedTypes returns a function that finds a type such as "grid/client.Grid" in the compiler's export data.
func exportedTypes(t *testing.T) func(name string) types.Type {
	t.Helper()
	archives := map[string]string{}
	for _, line := range goTool(t, "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}",
		module+"/processingunit", module+"/grid/client", module+"/grid/gridtest") {
		path, file, _ := strings.Cut(line, " ")
		archives[path] = file
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(archives[path]) })

	return func(name string) types.Type {
		path, name, _ := strings.Cut(name, ".")
		pkg, err := packages.Import(module + "/" + path)
		if err != nil {
			t.Fatal(err)
		}
		return pkg.Scope().Lookup(name).Type()
	}
}

// pathTo searches breadth first, and returns the fields and methods that lead to a matching instance of a generic
// type, or "".
func pathTo(root types.Type, name string, matches func(instance *types.Named) bool) string {
	paths, queue := map[types.Type]string{root: name}, []types.Type{root}
	for ; len(queue) > 0; queue = queue[1:] {
		from := queue[0]
		if named, ok := from.(*types.Named); ok && named.TypeArgs().Len() > 0 && matches(named) {
			return paths[from] + " reaches " + named.String()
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
