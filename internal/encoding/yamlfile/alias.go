package yamlfile

import (
	"cmp"
	"fmt"
	"slices"

	yaml "go.yaml.in/yaml/v3"
)

const (
	// maxAliasBytes bounds what the aliases of a file stand for, because nested ones grow exponentially.
	maxAliasBytes = 16 << 20
	// nodeBytes is what a node counts towards that limit, besides its text and its indentation.
	nodeBytes = 16
)

// Expand returns a copy of n without anchors, aliases and merge keys. Keys that one mapping repeats
// are left for the caller to report.
func Expand(n *yaml.Node) (*yaml.Node, error) {
	if err := checkAliases(n); err != nil {
		return nil, err
	}
	return expand(n)
}

// checkAliases fails if aliases form a cycle or exceed maxAliasBytes.
func checkAliases(root *yaml.Node) error {
	size, open := 0, map[*yaml.Node]bool{}
	var visit func(n *yaml.Node, depth, aliasLine int) error
	visit = func(n *yaml.Node, depth, aliasLine int) error {
		if n.Kind == yaml.AliasNode {
			if open[n.Alias] {
				return fmt.Errorf("line %d: an alias refers to a value that contains it: move the anchor to another value", n.Line)
			}
			n, aliasLine = n.Alias, cmp.Or(aliasLine, n.Line)
		}
		if aliasLine > 0 {
			size += nodeBytes + depth + len(n.Tag) + len(n.Value) + len(n.HeadComment) + len(n.LineComment) + len(n.FootComment)
		}
		if size > maxAliasBytes {
			return fmt.Errorf("line %d: the aliases expand to more than %d MiB: use fewer, or split the file", aliasLine, maxAliasBytes>>20)
		}
		if n.Anchor != "" {
			open[n] = true
			defer delete(open, n)
		}
		for _, child := range n.Content {
			if err := visit(child, depth+1, aliasLine); err != nil {
				return err
			}
		}
		return nil
	}
	return visit(root, 0, 0)
}

// expand is Expand for a node that has passed checkAliases.
func expand(n *yaml.Node) (_ *yaml.Node, err error) {
	out := *resolve(n)
	children := out.Content
	if out.Kind == yaml.MappingNode {
		if children, err = mergedPairs(&out, verbatim); err != nil {
			return nil, err
		}
	}
	out.Anchor, out.Content = "", make([]*yaml.Node, len(children))
	for i, child := range children {
		if out.Content[i], err = expand(child); err != nil {
			return nil, err
		}
	}
	return &out, nil
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func verbatim(key string) string { return key }

// mergedPairs returns a mapping's keys and values in turn: its own, and then those of the mappings that
// its merge key names. The first mapping that has a key supplies its value.
func mergedPairs(mapping *yaml.Node, normalize func(string) string) (pairs []*yaml.Node, err error) {
	suppliers := map[string]int{}
	for i, stack := 1, []*yaml.Node{mapping}; len(stack) > 0; i++ {
		mapping, stack = stack[len(stack)-1], stack[:len(stack)-1]
		mergeLine := 0
		for pair := range slices.Chunk(mapping.Content, 2) {
			if pair[0].ShortTag() != "!!merge" {
				if key := normalize(resolve(pair[0]).Value); suppliers[key] == 0 || suppliers[key] == i {
					suppliers[key], pairs = i, append(pairs, pair...)
				}
				continue
			}
			if mergeLine > 0 {
				return nil, repeatedKey("<<", pair[0].Line, mergeLine)
			}
			mergeLine = pair[0].Line
			for _, source := range slices.Backward(itemsOf(resolve(pair[1]))) {
				if source = resolve(source); source.Kind != yaml.MappingNode {
					return nil, fmt.Errorf("line %d: << takes a mapping, such as *defaults, or a list of mappings", mergeLine)
				}
				stack = append(stack, source)
			}
		}
	}
	return pairs, nil
}
