package declared

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// ComparedPaths returns the fields that an encoded condition orders, computes with or compares with a number,
// other than as decimals.
func ComparedPaths(condition []byte) (paths []string) {
	if len(condition) == 0 {
		return nil
	}
	p, err := predicate.Decode(condition)
	if err != nil {
		return nil
	}
	_, _ = p.Rewrite(func(path, op string, constant []byte) ([][]byte, error) { // only to visit the fields
		if k := msgp.KindOf(constant); op == "<" || op == "+" || op == "=" && (k == msgp.Int || k == msgp.Float) {
			paths = append(paths, path)
		}
		return [][]byte{constant}, nil
	})
	return paths
}

// NumberPaths returns the top-level fields for which an encoded template has a number.
func NumberPaths(template []byte) (paths []string) {
	for name, v := range msgp.EachField(template) {
		if k := msgp.KindOf(v); k == msgp.Int || k == msgp.Float {
			paths = append(paths, string(name))
		}
	}
	return paths
}

// Untyped reports whether a space leaves the type of a field open.
func Untyped(def *space.Definition, path string) bool {
	return !slices.ContainsFunc(def.Fields, func(f space.Field) bool { return f.Path == path && (f.Type != predicate.Any || f.Column != "") })
}

// NumericText returns the paths at which a sample of entries has numbers as text, and no other text. Digits
// with leading zeros do not count, since they sort correctly. It returns at most space.MaxFields paths.
func NumericText(sample []space.Entry) (paths []string) {
	numeric := map[string]bool{}
	for i := range sample {
		if sample[i].Kind == space.KindFields {
			noteTexts(numeric, "", sample[i].Value)
		}
	}
	for path, is := range numeric {
		if is {
			paths = append(paths, path)
		}
	}
	return paths
}

func noteTexts(numeric map[string]bool, prefix string, fields []byte) {
	for name, v := range msgp.EachField(fields) {
		path := prefix + string(name)
		if len(path) > space.MaxNameBytes || !plain(string(name)) {
			continue
		}
		if text, _, err := msgp.ReadString(v); err != nil {
			noteTexts(numeric, path+".", v)
		} else if was, seen := numeric[path]; (was || !seen) && len(numeric) < space.MaxFields {
			numeric[path] = plainNumber(string(text)) || string(text) == "NaN" || strings.TrimPrefix(string(text), "-") == "Infinity"
		}
	}
}

// NumericTextWarning is the warning about a query that compares or sorts such a field.
func NumericTextWarning(def *space.Definition, path string) string {
	return fmt.Sprintf("field %[2]s holds numbers as text, which match no number and sort as text (\"9\" after \"10\"); "+
		"declare it: spacegrid space alter %[1]s --field %[2]s:decimal", def.Name, path)
}

// RankedPaths returns the fields whose values an aggregate ranks or adds.
func RankedPaths(spec *aggregate.Spec) (paths []string) {
	for _, c := range spec.Columns {
		if c.Func != aggregate.FuncCount && c.Func != aggregate.FuncDistinct {
			paths = append(paths, c.Path)
		}
	}
	return paths
}
