package autoscale

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// MaxFileBytes is the size of the largest file that [Parse] accepts.
const MaxFileBytes = 64 << 10

const (
	maxUnitBytes = 128

	// MaxMembers is the largest limit on members that a declaration may give.
	MaxMembers = 64
	// PortStep is the distance between the first ports of two members on one machine.
	PortStep        = 10
	defaultPortBase = 7379
)

// File is a unit's YAML file: the declaration, and what only the local provisioner may know.
type File struct {
	Declaration
	Run []string // the program and its arguments; may be empty
	// ReadyWithin is how long a new worker has to become ready.
	ReadyWithin time.Duration
	Local       LocalMembers
	// WorkerRules are granted to the user that the provisioner creates for the workers of its secured members.
	WorkerRules access.Rules
}

// LocalMembers says how the provisioner starts members. It applies if Declaration.Members is set.
type LocalMembers struct {
	Dir      string   // holds a data directory for each member
	PortBase int      // first of the first member's four ports
	App      int      // port of the first member's own HTTP routes; 0: none
	Args     []string // further flags for each member
	Secure   bool     // they form a secured grid
}

// Parse reads a unit's file and fills in the defaults. An error names the line, and for an unknown
// key the nearest known one.
func Parse(text []byte) (File, error) {
	root, err := document(text)
	if err != nil {
		return File{}, err
	}
	f := File{
		Declaration: Declaration{Target: Target{Concurrency: 40, CPU: 0.7, Jobs: 50}, DownAfter: time.Minute},
		ReadyWithin: 30 * time.Second,
		Local:       LocalMembers{Dir: "data", PortBase: defaultPortBase},
	}
	err = mapping(fields{
		"unit": scalar(&f.Unit, "a name of up to 128 bytes, without spaces or slashes", validUnit),
		"run":  words(&f.Run),
		"instances": limits(&f.Instances, fields{
			"min": count(&f.Instances.Min, 0, MaxInstances),
			"max": count(&f.Instances.Max, 1, MaxInstances),
		}),
		"target":       f.Target.read,
		"down_after":   duration(&f.DownAfter, time.Second, 24*time.Hour),
		"ready_within": duration(&f.ReadyWithin, time.Second, time.Hour),
		"members": limits(&f.Members, fields{
			"min":       count(&f.Members.Min, 1, MaxMembers),
			"max":       count(&f.Members.Max, 1, MaxMembers),
			"dir":       scalar(&f.Local.Dir, "a directory", func(s string) bool { return s != "" }),
			"port_base": count(&f.Local.PortBase, 1, math.MaxUint16-MaxMembers*PortStep),
			"app":       count(&f.Local.App, 1, math.MaxUint16-MaxMembers),
			"args":      words(&f.Local.Args),
			"secure":    boolean(&f.Local.Secure),
		}),
		"workers": mapping(fields{"rules": rules(&f.WorkerRules)}),
	})(root, "")
	switch {
	case err != nil:
		return File{}, err
	case f.Unit == "":
		return File{}, errors.New(`the key "unit" is missing: give the unit's name, as in unit: shop`)
	case f.Instances.Max == 0:
		return File{}, errors.New(`the key "instances" is missing: give its limits, as in instances: {min: 3, max: 20}`)
	case f.WorkerRules != nil && f.Members.Max == 0:
		return File{}, errors.New(`workers.rules needs the key "members": in a grid that you start yourself, add the workers' user with spacegrid user add, and give its login in "run"`)
	case f.Members.Max > f.Instances.Max:
		return File{}, fmt.Errorf("members.max is %d, above instances.max of %d: members count as instances", f.Members.Max, f.Instances.Max)
	}
	return f, nil
}

func document(text []byte) (*yaml.Node, error) {
	if len(text) > MaxFileBytes {
		return nil, fmt.Errorf("the file is larger than %d KiB: is it a unit's declaration?", MaxFileBytes>>10)
	}
	var doc, next yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(text))
	switch err := d.Decode(&doc); {
	case errors.Is(err, io.EOF):
		return nil, errors.New("the file is empty: it needs at least the keys unit and instances")
	case err != nil:
		return nil, err
	}
	switch err := d.Decode(&next); {
	case errors.Is(err, io.EOF):
	case err != nil:
		return nil, err
	case next.Content[0].Tag != "!!null":
		return nil, errorAt(&next, "a second document begins: a file declares one unit")
	}
	return yamlfile.Expand(doc.Content[0])
}

func validUnit(name string) bool {
	return name != "" && len(name) <= maxUnitBytes && name != "." && name != ".." &&
		!strings.ContainsFunc(name, func(r rune) bool { return r == '/' || r == ' ' || !unicode.IsPrint(r) })
}

// read replaces the default target as a whole, so that a signal that the file omits is off.
func (t *Target) read(n *yaml.Node, path string) error {
	positive := func(x float64) bool { return x > 0 && !math.IsInf(x, 0) }
	*t = Target{}
	err := mapping(fields{
		"concurrency": scalar(&t.Concurrency, "a number above 0", positive),
		"cpu":         scalar(&t.CPU, "a share above 0 and up to 1, such as 0.7", func(x float64) bool { return x > 0 && x <= 1 }),
		"jobs":        scalar(&t.Jobs, "a number above 0", positive),
	})(n, path)
	if err == nil && *t == (Target{}) {
		return errorAt(n, "%s needs at least one of concurrency, cpu and jobs", path)
	}
	return err
}

// valueReader stores the value of a node. path names the value in errors, as in "instances.min".
// The nodes are walked by hand because the library's errors name Go types, and no key.
type valueReader func(n *yaml.Node, path string) error

type fields map[string]valueReader

func mapping(known fields) valueReader {
	return func(n *yaml.Node, path string) error {
		names := slices.Sorted(maps.Keys(known))
		if n.Kind != yaml.MappingNode {
			return errorAt(n, "expected the keys %s, but found %s", strings.Join(names, ", "), describe(n))
		}
		seen := map[string]int{}
		for pair := range slices.Chunk(n.Content, 2) {
			key, value := pair[0], pair[1]
			read, ok := known[key.Value]
			if !ok {
				return errorAt(key, "unknown key %.64q: did you mean %q? The keys here are %s", key.Value, yamlfile.Nearest(key.Value, names), strings.Join(names, ", "))
			}
			if line, twice := seen[key.Value]; twice {
				return errorAt(key, "the key %q was already given on line %d", key.Value, line)
			}
			seen[key.Value] = key.Line
			if err := read(value, strings.TrimPrefix(path+"."+key.Value, ".")); err != nil {
				return err
			}
		}
		return nil
	}
}

// limits reads a mapping that fills r. The minimum defaults to 1, and the maximum to the minimum.
func limits(r *Range, known fields) valueReader {
	return func(n *yaml.Node, path string) error {
		r.Min = 1
		if err := mapping(known)(n, path); err != nil {
			return err
		}
		if r.Max == 0 {
			r.Max = max(r.Min, 1)
		}
		if r.Min > r.Max {
			return errorAt(n, "%s.min is %d, above %[1]s.max of %[3]d", path, r.Min, r.Max)
		}
		return nil
	}
}

func scalar[T string | float64](to *T, want string, valid func(T) bool) valueReader {
	return func(n *yaml.Node, path string) error {
		if n.Tag == "!!null" || n.Decode(to) != nil || !valid(*to) {
			return errorAt(n, "%s must be %s, not %s", path, want, describe(n))
		}
		return nil
	}
}

func count(to *int, low, high int) valueReader {
	return func(n *yaml.Node, path string) error {
		if n.Tag != "!!int" || n.Decode(to) != nil || *to < low || *to > high {
			return errorAt(n, "%s must be a whole number from %d to %d, not %s", path, low, high, describe(n))
		}
		return nil
	}
}

func boolean(to *bool) valueReader {
	return func(n *yaml.Node, path string) error {
		if n.Tag != "!!bool" || n.Decode(to) != nil {
			return errorAt(n, "%s must be true or false, not %s", path, describe(n))
		}
		return nil
	}
}

func rules(to *access.Rules) valueReader {
	return func(n *yaml.Node, path string) (err error) {
		var texts []string
		if n.Kind != yaml.SequenceNode {
			return errorAt(n, "%s must be a list of rules, such as [own:orders, read:prices], not %s", path, describe(n))
		}
		if err := words(&texts)(n, path); err != nil {
			return err
		}
		if *to, err = access.ParseRules(texts...); err != nil {
			return errorAt(n, "%s: %v", path, err)
		}
		return nil
	}
}

func duration(to *time.Duration, low, high time.Duration) valueReader {
	return func(n *yaml.Node, path string) (err error) {
		if *to, err = time.ParseDuration(n.Value); err != nil || *to < low || *to > high {
			return errorAt(n, "%s must be a duration with a unit, such as 30s or 5m, from %v to %v, not %s", path, low, high, describe(n))
		}
		return nil
	}
}

// words reads a command line. It must be a list, because no shell splits or expands it.
func words(to *[]string) valueReader {
	return func(n *yaml.Node, path string) error {
		if n.Kind != yaml.SequenceNode {
			return errorAt(n, "%s must be a list of words, such as [./shop, --flag, value], not %s", path, describe(n))
		}
		for _, word := range n.Content {
			if word.Kind != yaml.ScalarNode {
				return errorAt(word, "%s must hold only words, not %s: put the word in quotes", path, describe(word))
			}
			*to = append(*to, word.Value)
		}
		return nil
	}
}

func describe(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Tag == "!!null":
		return "an empty value"
	}
	return fmt.Sprintf("%.64q", n.Value)
}

func errorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %s", n.Line, fmt.Sprintf(format, args...))
}
