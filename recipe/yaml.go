package recipe

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/metrixml/metrix/internal/storage/textfile"
)

// maxSourceBytes is how many bytes are read at most. A recipe has about 2 KiB.
const maxSourceBytes = 64 << 10

// parseYAML reads the subset of YAML that recipes use: one document of mappings, lists and scalars. file names the source in
// errors, and is the path of a file or an override, "--set ...". An empty source gives an empty mapping.
func parseYAML(file string, src []byte) (*yaml.Node, error) {
	if len(src) > maxSourceBytes {
		return nil, tooLarge(file, int64(len(src)))
	}
	// Decode converts the source to UTF-8. Its error tells the user to save the file in another encoding. That would not help with an
	// override, whose invalid text is left for the parser to refuse.
	text, err := textfile.Decode(file, src)
	if err != nil && !isOverride(file) {
		return nil, err
	}
	var first, second yaml.Node
	d := yaml.NewDecoder(strings.NewReader(text))
	err = d.Decode(&first)
	if errors.Is(err, io.EOF) {
		return &yaml.Node{Kind: yaml.MappingNode}, nil
	}
	if err != nil {
		return nil, syntaxError(file, text, err)
	}
	// A recipe is one document, so the decoding of a second one must end in io.EOF.
	err = d.Decode(&second)
	if err == nil {
		return nil, fmt.Errorf("%s: the file holds several YAML documents; a recipe is one", at(file, second.Line))
	}
	if !errors.Is(err, io.EOF) {
		return nil, syntaxError(file, text, err)
	}
	root := first.Content[0] // A document node has exactly one child.
	return root, refuseYAMLFeatures(file, root)
}

// plainScalar returns text as a scalar, with the type that YAML gives it without quotes. Text that YAML would not read whole as one
// such scalar, as with a colon or a comment, is a string.
func plainScalar(text string) *yaml.Node {
	scalar := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	var document yaml.Node
	err := yaml.Unmarshal([]byte(text), &document)
	switch {
	case text == "":
		scalar.Tag = "!!null"
	case err == nil && len(document.Content) == 1 && document.Content[0].Value == text:
		scalar.Tag = document.Content[0].ShortTag()
	}
	return scalar
}

// tooLarge is the error for a source of more than maxSourceBytes.
func tooLarge(file string, bytes int64) error {
	return fmt.Errorf("%s: the recipe has %d bytes; at most %d are read", file, bytes, maxSourceBytes)
}

// syntaxError rewrites an error of the YAML library as "file:line: ...". It also names stray characters that editors and web pages
// leave in a source, since the library does not.
func syntaxError(file, source string, err error) error {
	problem, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		problem = &yaml.LoadError{Message: err.Error()}
	}
	text := clip(problem.Message)
	// An unclosed bracket or quote is noticed lines after it.
	if start := problem.ContextMark.Line; start != 0 && start != problem.Mark.Line && !isOverride(file) {
		text += fmt.Sprintf(" %s that begins in line %d", problem.ContextMsg, start)
	}
	return fmt.Errorf("%s: the recipe is not valid YAML: %s", at(file, problem.Mark.Line), text+strayCharacters(source))
}

// strayCharacters returns the remedy for the first line that has something which is hard to see and is no YAML, or "".
func strayCharacters(source string) string {
	for i, line := range strings.Split(source, "\n") {
		line, _, _ = strings.Cut(line, "#") // Comments may hold anything.
		switch start := strings.TrimLeft(line, " "); {
		case strings.HasPrefix(start, "\t"):
			return fmt.Sprintf("; indent line %d with spaces, not with a tab", i+1)
		case strings.HasPrefix(start, "```"):
			return fmt.Sprintf("; delete the Markdown fence in line %d", i+1)
		case strings.Contains(line, "\u00a0"):
			return fmt.Sprintf("; replace the no-break space in line %d by a space", i+1)
		}
	}
	return ""
}

// at names a line of a file, as file:line. It returns only file if the line is 0, for unknown, or if file is an override.
func at(file string, line int) string {
	if line == 0 || isOverride(file) {
		return file
	}
	return fmt.Sprintf("%s:%d", file, line)
}

// refuseYAMLFeatures refuses, in n and below it, keys that are given twice, and anchors, aliases and tags. These make a file mean
// something other than it shows, and aliases can expand without bound.
func refuseYAMLFeatures(file string, n *yaml.Node) error {
	if n.Kind == yaml.AliasNode || n.Anchor != "" || n.Style&yaml.TaggedStyle != 0 {
		return fmt.Errorf("%s: recipes do not use YAML's anchors, aliases and tags; write the value out", at(file, n.Line))
	}
	lineOfKey := map[string]int{}
	for i, inner := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 { // A mapping has its keys and values in turn.
			if firstLine, twice := lineOfKey[inner.Value]; twice {
				return fmt.Errorf("%s: %s is given twice, first at %s", at(file, inner.Line), quote(inner.Value), at(file, firstLine))
			}
			lineOfKey[inner.Value] = inner.Line
		}
		if err := refuseYAMLFeatures(file, inner); err != nil {
			return err
		}
	}
	return nil
}

// show formats a value for an error, cut to one line.
func show(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		parts := make([]string, 0, len(n.Content))
		for _, item := range n.Content {
			parts = append(parts, show(item))
		}
		return clip("[" + strings.Join(parts, ", ") + "]")
	case n.ShortTag() == "!!null":
		return "nothing"
	case n.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle) != 0: // Quotes turn a number into text, so they are shown.
		return clip(fmt.Sprintf("%q", n.Value))
	}
	return quote(n.Value)
}

// quote formats text for an error: bare if it is one word of printable ASCII, and otherwise in quotes.
func quote(text string) string {
	if text == "" || strings.ContainsFunc(text, func(r rune) bool {
		return r <= ' ' || r > '~' || r == '"' || r == ','
	}) {
		return clip(fmt.Sprintf("%q", text))
	}
	return clip(text)
}

// clip shortens a long text for an error, without cutting a character in two.
func clip(s string) string {
	const mostBytes = 80
	if len(s) <= mostBytes {
		return s
	}
	return strings.ToValidUTF8(s[:mostBytes], "") + "…"
}
