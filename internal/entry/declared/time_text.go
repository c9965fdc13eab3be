package declared

import (
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// TimePaths returns the fields that an encoded template or condition compares with a time.
func TimePaths(template, condition []byte) (paths []string) {
	for name, v := range msgp.EachField(template) {
		if msgp.KindOf(v) == msgp.Ext {
			paths = append(paths, string(name))
		}
	}
	if len(condition) == 0 {
		return paths
	}
	if p, err := predicate.Decode(condition); err == nil {
		_, _ = p.Rewrite(func(path, _ string, constant []byte) ([][]byte, error) { // only to visit the fields
			if msgp.KindOf(constant) == msgp.Ext {
				paths = append(paths, path)
			}
			return [][]byte{constant}, nil
		})
	}
	return paths
}

// TimeText returns the paths at which a sample of entries has text that begins with a date, each with the type to
// declare for it. It returns at most space.MaxFields paths.
func TimeText(sample []space.Entry) map[string]string {
	types := map[string]string{}
	for i := range sample {
		if sample[i].Kind == space.KindFields {
			noteTimes(types, "", sample[i].Value)
		}
	}
	return types
}

func noteTimes(types map[string]string, prefix string, fields []byte) {
	for name, v := range msgp.EachField(fields) {
		path := prefix + string(name)
		if len(path) > space.MaxNameBytes || !plain(string(name)) || len(types) == space.MaxFields {
			continue
		}
		text, _, err := msgp.ReadString(v)
		if err != nil {
			noteTimes(types, path+".", v)
			continue
		}
		switch _, err := time.Parse(time.DateOnly, string(text[:min(len(text), len(time.DateOnly))])); {
		case err != nil:
		case len(text) > len(time.DateOnly):
			types[path] = "time"
		case types[path] == "":
			types[path] = "date"
		}
	}
}

// TimeTextWarning is the warning about a query that compares such a field with a time.
func TimeTextWarning(def *space.Definition, path, word string) string {
	warning := fmt.Sprintf("field %[2]s holds %[3]ss as text, which matches no time; declare it: spacegrid space alter %[1]s --field %[2]s:%[3]s", def.Name, path, word)
	if word == "time" {
		return warning + ", and write its entries again"
	}
	return warning
}

// ComparesAsStored reports whether a space leaves the type of a field open, and has no SQL type for it either.
func ComparesAsStored(def *space.Definition, path string) bool {
	return Untyped(def, path) && !slices.ContainsFunc(def.Fields, func(f space.Field) bool { return f.Path == path && f.SQL != "" })
}
