// Package yamlfile reads YAML files that people write. Every scalar is text until the caller
// converts it, so "no" and "007" are not reinterpreted. Errors name the line and the key. They
// never quote a value that has the wrong structure or an unknown key, because it may be a secret.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	yaml "go.yaml.in/yaml/v3"
)

// MaxBytes bounds a file. It is also the limit of a Kubernetes ConfigMap.
const MaxBytes = 1 << 20

// Entry is a key with its value. The whole document is an entry without a key.
type Entry struct {
	Key  string
	Line int
	node *yaml.Node
}

// Read returns the contents of a file of at most MaxBytes.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, MaxBytes+1))
	if err == nil && len(data) > MaxBytes {
		err = &os.PathError{Op: "read", Path: path, Err: errors.New("the file is larger than 1 MiB")}
	}
	return data, err
}

// Parse returns the one document of a file. An empty file is an empty mapping. Its entries resolve
// aliases and merge keys.
func Parse(data []byte) (Entry, error) {
	root := Entry{Line: 1, node: &yaml.Node{}}
	for d := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var doc yaml.Node
		switch err := d.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return root, syntaxError(err, data)
		case isNull(doc.Content[0]):
		case !isNull(root.node):
			return root, fmt.Errorf("line %d: a second YAML document begins; the file must have only one", doc.Line)
		default:
			if err := checkAliases(&doc); err != nil {
				return root, err
			}
			root.node, root.Line = doc.Content[0], doc.Content[0].Line
		}
	}
}

// syntaxError adds the usual remedy to an error of the YAML parser.
func syntaxError(err error, data []byte) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	switch {
	case strings.Contains(text, "UTF-"), strings.Contains(text, "control characters"):
		return fmt.Errorf("%s (save the file as UTF-8)", text)
	case bytes.ContainsRune(data, '\u00a0'):
		return fmt.Errorf("%s (the file has a no-break space, U+00A0: replace it with a plain one)", text)
	case bytes.HasPrefix(data, []byte("```")):
		return errors.New("line 1: remove the Markdown fence, which is not YAML")
	case strings.Contains(text, "anchor"): // the parser would quote the value
		return errors.New("a value that starts with * refers to no YAML anchor: put it in quotes")
	}
	return fmt.Errorf("%s (indent with spaces, and put a value such as - in quotes)", text)
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// Errorf returns an error that starts with the entry's line and key.
func (e Entry) Errorf(format string, args ...any) error {
	if e.Key == "" {
		return fmt.Errorf("line %d: %w", e.Line, fmt.Errorf(format, args...))
	}
	return fmt.Errorf("line %d: %s: %w", e.Line, e.Key, fmt.Errorf(format, args...))
}

// Named returns the entries of a mapping whose keys are names that the user chooses.
func (e Entry) Named() ([]Entry, error) {
	return e.entries(verbatim)
}

// Settings returns the entries of a mapping whose keys must be among known. An underscore in a key
// stands for a hyphen. Entries without a value are left out.
func (e Entry) Settings(known []string) ([]Entry, error) {
	entries, err := e.entries(func(key string) string { return strings.ReplaceAll(key, "_", "-") })
	for _, x := range entries {
		if !slices.Contains(known, x.Key) {
			return nil, fmt.Errorf("line %d: unknown key %.40q; the nearest is %q", x.Line, x.Key, Nearest(x.Key, known))
		}
	}
	return slices.DeleteFunc(entries, func(x Entry) bool { return isNull(x.node) }), err
}

func (e Entry) entries(normalize func(string) string) (entries []Entry, err error) {
	if e.node.Kind != yaml.MappingNode && !isNull(e.node) {
		return nil, e.Errorf(`expected lines of the form "key: value", with a space after the colon`)
	}
	pairs, err := mergedPairs(e.node, normalize)
	if err != nil {
		return nil, err
	}
	lines := map[string]int{}
	for pair := range slices.Chunk(pairs, 2) {
		x := Entry{Key: normalize(resolve(pair[0]).Value), Line: pair[0].Line, node: resolve(pair[1])}
		if first, repeated := lines[x.Key]; repeated {
			return nil, repeatedKey(x.Key, x.Line, first)
		}
		lines[x.Key] = x.Line
		entries = append(entries, x)
	}
	return entries, nil
}

func repeatedKey(key string, line, first int) error {
	return fmt.Errorf("line %d: the key %.40q is repeated; it first appears on line %d", line, key, first)
}

// IsList reports whether the value is a list.
func (e Entry) IsList() bool { return e.node.Kind == yaml.SequenceNode }

// Text returns a single value as it is written.
func (e Entry) Text() (string, error) {
	if e.node.Kind != yaml.ScalarNode {
		return "", e.Errorf("expected one value, not a list or a mapping")
	}
	return e.node.Value, nil
}

// List returns the items of a list. A single value is a list of one.
func (e Entry) List() ([]string, error) {
	items := itemsOf(e.node)
	texts := make([]string, len(items))
	for i, item := range items {
		if item = resolve(item); item.Kind != yaml.ScalarNode || isNull(item) {
			return nil, e.Errorf("expected a value or a list of values; an item must not be empty or have a space after a colon")
		}
		texts[i] = item.Value
	}
	return texts, nil
}

func itemsOf(n *yaml.Node) []*yaml.Node {
	if n.Kind == yaml.SequenceNode {
		return n.Content
	}
	return []*yaml.Node{n}
}

// Document returns a nested mapping as a YAML document of its own, and a single value as it is.
func (e Entry) Document() (string, error) {
	if e.node.Kind == yaml.ScalarNode {
		return e.node.Value, nil
	}
	node, err := expand(e.node)
	if err != nil {
		return "", err
	}
	text, err := yaml.Marshal(node)
	return string(text), err
}
