package surface

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// implemented are the packages whose interfaces applications implement: one more
// method there is a change for them.
var implemented = []string{"datapump", "datapump/sinktest", "grid", "grid/gridtest", "grid/internal/typed", "processingunit"}

func goNames(t *testing.T) []string { return namesIn(t, os.DirFS(root)) }

// namesIn lists what another module can import from the one in fsys.
func namesIn(t *testing.T, fsys fs.FS) []string {
	t.Helper()
	packages := map[string]*pkg{}
	err := fs.WalkDir(fsys, ".", func(name string, entry fs.DirEntry, err error) error {
		base := path.Base(name)
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() {
			_, err := fs.Stat(fsys, name+"/go.mod")
			if err == nil || slices.Contains([]string{"testdata", "vendor"}, base) || strings.ContainsAny(base[:1], "._") {
				return fs.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		src, err := fs.ReadFile(fsys, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, src, parser.SkipObjectResolution)
		if err != nil || file.Name.Name == "main" {
			return err
		}
		dir := path.Dir(name)
		if packages[dir] == nil {
			packages[dir] = &pkg{
				dir: dir, types: map[string]*ast.TypeSpec{}, methods: map[string][]*ast.FuncDecl{},
				items: map[string][]string{}, moved: map[string]string{},
			}
		}
		packages[dir].read(file)
		if base == "aliases.go" {
			packages[dir].readAliases(file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range packages {
		for name := range p.types {
			if ast.IsExported(name) {
				p.typ(name)
			}
		}
	}
	var all []string
	for dir, p := range packages {
		if !slices.Contains(strings.Split(dir, "/"), "internal") && !strings.HasPrefix(dir, "examples/") {
			all = append(all, p.list(packages)...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all) // a name may be declared for each system
}

// pkg is a package in the making. Types and methods are listed when all are known.
type pkg struct {
	dir     string
	types   map[string]*ast.TypeSpec
	methods map[string][]*ast.FuncDecl // by the name of the receiver's type
	items   map[string][]string        // by the name that they are about
	moved   map[string]string          // names declared in an internal package, and that package
}

func (p *pkg) addf(name, format string, args ...any) {
	p.items[name] = append(p.items[name], fmt.Sprintf(format, args...))
}

// readAliases notes the declarations of the form Name = other.Name.
func (p *pkg) readAliases(file *ast.File) {
	note := func(name *ast.Ident, value ast.Expr) {
		text, _, _ := strings.Cut(types.ExprString(value), "[") // without type arguments
		if to, ok := strings.CutSuffix(text, "."+name.Name); ok {
			p.moved[name.Name] = to
		}
	}
	for n := range ast.Preorder(file) {
		switch s := n.(type) {
		case *ast.TypeSpec:
			if s.Assign.IsValid() {
				note(s.Name, s.Type)
			}
		case *ast.ValueSpec:
			for i, value := range s.Values {
				note(s.Names[i], value)
			}
		}
	}
}

var qualified = regexp.MustCompile(`\w+\.\w+`)

// list returns the items of a package. What has moved is listed as its users see it, with its
// fields, methods and value: as if it were declared here.
func (p *pkg) list(packages map[string]*pkg) (all []string) {
	for name, items := range p.items {
		if to := p.declaring(name, packages); to != nil {
			items = to.items[name]
		}
		for _, item := range items {
			all = append(all, p.dir+": "+qualified.ReplaceAllStringFunc(item, func(full string) string {
				if from, name, _ := strings.Cut(full, "."); p.moved[name] == from {
					return name
				}
				return full
			}))
		}
	}
	return all
}

// declaring returns the package to which a name has moved, in the nearest internal directory, or nil.
func (p *pkg) declaring(name string, packages map[string]*pkg) *pkg {
	for dir := p.dir; dir != "."; dir = path.Dir(dir) {
		if to := packages[dir+"/internal/"+p.moved[name]]; to != nil {
			return to
		}
	}
	return nil
}

func (p *pkg) read(file *ast.File) {
	unify(file)
	for _, d := range file.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			if !d.Name.IsExported() {
				continue
			}
			if d.Recv == nil {
				p.addf(d.Name.Name, "func %s%s%s", d.Name.Name, parameters(d.Type.TypeParams), signature(d.Type))
				continue
			}
			_, name := receiver(d)
			p.methods[name] = append(p.methods[name], d)
		case *ast.GenDecl:
			p.general(d)
		}
	}
}

// unify takes from types what makes no difference to who uses them: the names of
// parameters, and those under which a file knows other packages.
func unify(file *ast.File) {
	known := map[string]string{}
	for _, s := range file.Imports {
		if s.Name != nil {
			known[s.Name.Name] = path.Base(strings.Trim(s.Path.Value, `"`))
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BlockStmt:
			return false
		case *ast.FuncType:
			for _, list := range []*ast.FieldList{n.Params, n.Results} {
				if list == nil {
					continue
				}
				var each []*ast.Field
				for _, f := range list.List {
					each = append(each, slices.Repeat([]*ast.Field{{Type: f.Type}}, max(len(f.Names), 1))...)
				}
				list.List = each
			}
		case *ast.SelectorExpr:
			if id, ok := n.X.(*ast.Ident); ok && known[id.Name] != "" {
				id.Name = known[id.Name]
			}
		}
		return true
	})
}

func signature(t *ast.FuncType) string { return strings.TrimPrefix(types.ExprString(t), "func") }

func parameters(list *ast.FieldList) string {
	if list == nil {
		return ""
	}
	var each []string
	for _, f := range list.List {
		for _, name := range f.Names {
			each = append(each, name.Name+" "+types.ExprString(f.Type))
		}
	}
	return "[" + strings.Join(each, ", ") + "]"
}

// receiver returns the star of a method's receiver, if it has one, and its type.
func receiver(d *ast.FuncDecl) (star, name string) {
	text := types.ExprString(d.Recv.List[0].Type)
	text, _, _ = strings.Cut(text, "[")
	if rest, ok := strings.CutPrefix(text, "*"); ok {
		return "*", rest
	}
	return "", text
}

func (p *pkg) general(d *ast.GenDecl) {
	var said *ast.ValueSpec // the last one with values, which others repeat
	for at, s := range d.Specs {
		switch s := s.(type) {
		case *ast.TypeSpec:
			p.types[s.Name.Name] = s
		case *ast.ValueSpec:
			if len(s.Values) > 0 || said == nil {
				said = s
			}
			for i, name := range s.Names {
				if !name.IsExported() {
					continue
				}
				text := d.Tok.String() + " " + name.Name
				if d.Tok == token.VAR {
					if s.Type != nil {
						text += " " + types.ExprString(s.Type)
					}
					p.addf(name.Name, "%s", text)
					continue
				}
				if said.Type != nil {
					text += " " + types.ExprString(said.Type)
				}
				value := types.ExprString(said.Values[i])
				if strings.Contains(value, "iota") {
					value += fmt.Sprintf(", iota %d", at)
				}
				p.addf(name.Name, "%s = %s", text, value)
			}
		}
	}
}

func (p *pkg) typ(name string) {
	s := p.types[name]
	full := name + parameters(s.TypeParams)
	p.members(name, name, map[string]bool{})
	switch t := s.Type.(type) {
	case *ast.StructType:
		p.addf(name, "type %s struct", full)
	case *ast.InterfaceType:
		var methods []string
		sealed := false
		for _, f := range t.Methods.List {
			if len(f.Names) == 0 {
				methods = append(methods, types.ExprString(f.Type))
				continue
			}
			sealed = sealed || !f.Names[0].IsExported()
			if f.Names[0].IsExported() {
				methods = append(methods, f.Names[0].Name+signature(f.Type.(*ast.FuncType)))
			}
		}
		slices.Sort(methods)
		if !sealed && slices.Contains(implemented, p.dir) {
			p.addf(name, "type %s interface{%s}", full, strings.Join(methods, "; "))
			return
		}
		p.addf(name, "type %s interface", full)
		for _, m := range methods {
			p.addf(name, "interface %s has %s", name, m)
		}
	default:
		equals := ""
		if s.Assign.IsValid() {
			equals = "= "
		}
		p.addf(name, "type %s %s%s", full, equals, types.ExprString(t))
	}
}

// members lists fields and methods of a type as those of another one, which is itself or
// has it embedded under a name that users cannot say.
func (p *pkg) members(of, from string, seen map[string]bool) {
	if seen[from] || p.types[from] == nil {
		return
	}
	seen[from] = true
	for _, m := range p.methods[from] {
		star, _ := receiver(m)
		p.addf(of, "func (%s%s) %s%s", star, of, m.Name.Name, signature(m.Type))
	}
	t, ok := p.types[from].Type.(*ast.StructType)
	if !ok {
		return
	}
	for _, f := range t.Fields.List {
		kind, tag := types.ExprString(f.Type), ""
		if f.Tag != nil {
			tag = " " + f.Tag.Value
		}
		if len(f.Names) == 0 {
			if hidden := strings.TrimPrefix(kind, "*"); !ast.IsExported(hidden[strings.LastIndexByte(hidden, '.')+1:]) {
				p.members(of, hidden, seen)
			} else {
				p.addf(of, "field %s embeds %s%s", of, kind, tag)
			}
		}
		for _, name := range f.Names {
			if name.IsExported() {
				p.addf(of, "field %s.%s %s%s", of, name.Name, kind, tag)
			}
		}
	}
}

// Whatever a program can say of a package is listed, and only that.
func TestNames(t *testing.T) {
	const source = `package grid

import sp "example.org/m/space"

const (
	first Kind = iota + 1
	Second
	Most = 1 << 10
)

var ErrGone = errors.New("gone")

type Kind uint8
type Entry = sp.Entry
type Sink interface { Write(b []byte) (n int, err error) }
type Sealed interface { Do(); hidden() }
type Config struct {
	Name, Zone string
	Wait time.Duration ` + "`json:\"wait\"`" + `
	hidden int
	common
	sp.Options
}
type common struct { Shared bool }
type Space[T any] struct{}

func (*common) Close() error { return nil }
func (s *Space[T]) Read(ctx context.Context, a, b string) (v T, err error) { return }
func (s *Space[T]) hidden() {}
func Open(f func(x int), more ...sp.Entry) {}
func open() {}
`
	got := namesIn(t, fstest.MapFS{
		"grid/grid.go": {Data: []byte(source)}, "grid/grid_test.go": {Data: []byte("package grid\nfunc Tested() {}")},
		"internal/x/x.go": {Data: []byte("package x\nfunc Unseen() {}")}, "cmd/c/main.go": {Data: []byte("package main\nfunc Unseen() {}")},
		"tools/go.mod": {Data: []byte("module tools")}, "tools/t.go": {Data: []byte("package tools\nfunc Unseen() {}")},
	})
	want := []string{
		"grid: const Most = 1 << 10",
		"grid: const Second Kind = iota + 1, iota 1",
		"grid: field Config embeds space.Options",
		"grid: field Config.Name string",
		"grid: field Config.Shared bool",
		"grid: field Config.Wait time.Duration `json:\"wait\"`",
		"grid: field Config.Zone string",
		"grid: func (*Config) Close() error",
		"grid: func (*Space) Read(context.Context, string, string) (T, error)",
		"grid: func Open(func(int), ...space.Entry)",
		"grid: interface Sealed has Do()",
		"grid: type Config struct",
		"grid: type Entry = space.Entry",
		"grid: type Kind uint8",
		"grid: type Sealed interface",
		"grid: type Sink interface{Write([]byte) (int, error)}",
		"grid: type Space[T any] struct",
		"grid: var ErrGone",
	}
	if !slices.Equal(got, want) {
		t.Errorf("found\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// What moves and leaves an alias is listed as before, so a change behind the alias is seen.
func TestAliasesAreFollowed(t *testing.T) {
	const id, state = "type ID uint8\nconst Most = 8\n", "type State struct{ Group %s }\nfunc (*State) Formed() bool\n"
	before := namesIn(t, fstest.MapFS{"p/p.go": {Data: fmt.Appendf(nil, "package p\n"+id+state, "ID")}})
	after := namesIn(t, fstest.MapFS{
		"p/aliases.go":      {Data: []byte("package p\ntype ID = a.ID\nconst Most = a.Most\ntype State = b.State")},
		"p/internal/a/a.go": {Data: []byte("package a\nfunc Unseen()\n" + id)},
		"p/internal/b/b.go": {Data: fmt.Appendf(nil, "package b\n"+state, "a.ID")},
	})
	if len(before) != 5 || !slices.Equal(after, before) {
		t.Errorf("found\n%s\nwant\n%s", strings.Join(after, "\n"), strings.Join(before, "\n"))
	}
}
