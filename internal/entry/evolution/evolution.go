// Package evolution compares the stored fields of two versions of a program, so that an update cannot lose one. It is pure.
package evolution

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// Flag makes a program print its Report as JSON, and exit.
const Flag = "print-fields"

// Report has the fields that a version of a program stores, by the names of its spaces.
type Report struct {
	Spaces map[string]Space `json:"spaces"`
}

// Space is what the structs of a program say about one space.
type Space struct {
	Fields []Field `json:"fields"`
	// Removed has the paths of the fields that the version gives up on purpose.
	Removed []string `json:"removed,omitempty"`
}

// Field is a top-level field.
type Field struct {
	Name string `json:"name"`
	Was  string `json:"was,omitempty"`
	// Inner has the paths of the fields inside of it, without its own name.
	Inner []string `json:"inner,omitempty"`
}

// Add adds the fields of a struct that the program stores in a space.
func (r *Report) Add(spaceName string, t reflect.Type) {
	if t.Kind() != reflect.Struct {
		return
	}
	s, paths := r.Spaces[spaceName], gocodec.StoredPaths(t)
	for _, stored := range gocodec.StoredFields(t) {
		f := Field{Name: stored.Name, Was: stored.Was}
		for _, path := range paths {
			if inner, ok := strings.CutPrefix(path, f.Name+"."); ok {
				f.Inner = append(f.Inner, inner)
			}
		}
		s.Fields = append(s.Fields, f)
	}
	s.Removed = append(s.Removed, gocodec.RemovedOf(t)...)
	if r.Spaces == nil {
		r.Spaces = map[string]Space{}
	}
	r.Spaces[spaceName] = s
}

// Lost describes each field that the version from stores, and that to neither stores nor declares as removed. definition
// returns that of a space, or nil if it does not exist. A space that to no longer has is not compared.
func Lost(from, to *Report, definition func(name string) *space.Definition) (problems []string) {
	for _, name := range slices.Sorted(maps.Keys(from.Spaces)) {
		next, kept := to.Spaces[name]
		def := definition(name)
		if !kept || def == nil {
			continue
		}
		for _, f := range from.Spaces[name].Fields {
			problems = append(problems, next.lacks(def, &f)...)
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}

// lacks describes what s lacks of a field of the earlier version.
func (s *Space) lacks(def *space.Definition, old *Field) (problems []string) {
	stored, _ := declared.StoredField(def, old.Name, old.Was)
	var name string
	var inner []string
	for _, f := range s.Fields {
		// If the space does not tell, the next version finds out which of the two names the entries have.
		if same, known := declared.StoredField(def, f.Name, f.Was); same == stored || !known && f.Name == stored {
			name, inner = f.Name, append(inner, f.Inner...)
		}
	}
	if name == "" {
		if s.removes(old.Name) {
			return nil
		}
		return []string{s.advice(def, old, stored)}
	}
	for _, path := range old.Inner {
		parent := path[:max(strings.LastIndex(path, "."), 0)]
		if !slices.Contains(inner, path) && (parent == "" || slices.Contains(inner, parent)) && !s.removes(name+"."+path) {
			problems = append(problems, fmt.Sprintf("space %s would lose the field %s.%s: a nested field cannot be renamed, so keep its name, or %s",
				def.Name, name, path, removal(name+"."+path)))
		}
	}
	return problems
}

func (s *Space) removes(path string) bool { return slices.Contains(s.Removed, path) }

func (s *Space) advice(def *space.Definition, old *Field, stored string) string {
	if slices.ContainsFunc(s.Fields, func(f Field) bool { return f.Name == old.Name }) {
		return fmt.Sprintf("space %s would lose the field %s, which it stores as %s: keep the option was=%[3]s until the grid is at level %d and the unit has been restarted",
			def.Name, old.Name, stored, space.LevelConstraints)
	}
	return fmt.Sprintf("space %s would lose the field %s: if it was renamed, tag the new one `grid:\"NAME,was=%[2]s\"`, or else %s", def.Name, old.Name, removal(old.Name))
}

func removal(path string) string {
	return fmt.Sprintf("declare the removal with the field _ struct{} `grid:\",removed=%s\"`", path)
}
