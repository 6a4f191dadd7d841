package recipe

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

const overridePrefix = "--set "

// isOverride reports whether the place at which a key was set is an override, and not a line of a file.
func isOverride(where string) bool { return strings.HasPrefix(where, overridePrefix) }

// override makes a layer with a single key of "key.path=value".
//
// A value that starts like YAML's lists, mappings or quotes is read as YAML; anything else is one
// scalar as it stands, so that paths and names need no quoting.
func override(set string) (layer, error) {
	where := overridePrefix + clip(set)
	path, text, ok := strings.Cut(set, "=")
	parts := strings.Split(strings.TrimSpace(path), ".")
	if !ok || slices.Contains(parts, "") {
		return layer{}, fmt.Errorf("%s: an override is written key.path=value, such as optimizer.lr=1e-3", where)
	}
	text = strings.TrimSpace(text)
	value := plainScalar(text)
	// An empty text, null and ~ are text here. This case also keeps an empty text from the test of its first character.
	if value.ShortTag() == "!!null" {
		value.Tag = "!!str"
	} else if strings.ContainsRune(`[{"'`, rune(text[0])) {
		var err error
		if value, err = parseYAML(where, []byte(text)); err != nil {
			return layer{}, err
		}
	}
	l := layer{file: where, root: value}
	// A mapping replaces the whole section at that path.
	if value.Kind == yaml.MappingNode {
		l.replacedSection = strings.Join(parts, ".")
	}
	for _, key := range slices.Backward(parts) {
		l.root = &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: key}, l.root}}
	}
	return l, nil
}
