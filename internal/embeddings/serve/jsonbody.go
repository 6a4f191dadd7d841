package serve

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"
)

// A JSON body is walked in place, and each value is counted and measured before it is decoded. A decoded list of small values would
// take many times the memory of its text.

const (
	// maxItems is how many strings, as names or as values, are decoded from a body besides its images. A request may have maxValues
	// classes and filters, and the factor leaves room for each to come with names of its own.
	maxItems = 3 * maxValues
	// maxColumnBytes limits the total size of the column names in filter objects. A name counts once for each of its values, since each
	// value becomes a text column=value, so a small body could otherwise take much memory.
	maxColumnBytes = 1 << 20
)

// jsonBody fills a question, which is a parsed request, from a JSON object such as this one:
//
//	{"input": ["/9j/4AAQ..."], "top": 5, "filter": {"colour": ["red", "blue"]}}
//
// It uses four methods of the embedded question. knows reports whether the request's route accepts a parameter, and set parses one value
// of such a parameter. ignore notes or refuses any other parameter. addImage appends an image file to the field input, up to a limit.
type jsonBody struct {
	*question
	stringsRead int // number of names and values decoded so far; see maxItems
	columnBytes int // bytes of column names so far; see maxColumnBytes
}

// readJSON reads parameters and images from a JSON object, which must have no white space around it. It validates the whole
// text first. All other functions of this file rely on that, and on every value being non-empty and trimmed.
func (q *question) readJSON(object []byte) error {
	if !json.Valid(object) {
		// Unmarshal is called only for its description of the error.
		return fmt.Errorf("the body is no valid JSON: %w", json.Unmarshal(object, new(struct{})))
	}
	b := jsonBody{question: q}
	return b.eachMember(object, func(name string, value []byte) error { return b.setMember(strings.ToLower(name), value) })
}

// itemsOf yields the elements of a valid JSON list, or the names and values of an object in turn, as parts of its text.
// json.Decoder would copy each of them, at every level.
func itemsOf(container []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		// Only separators at depth 1 end an item. A backslash skips the escaped character, and brackets in strings do not count.
		depth := 0
		start := 1 // offset of the current item, at first behind the opening bracket
		inString := false
		for i := 0; i < len(container); i++ {
			switch c := container[i]; {
			case c == '"':
				inString = !inString
			case c == '\\':
				i++
			case inString:
				continue
			case c == '[' || c == '{':
				depth++
			case depth > 1 && (c == ']' || c == '}'):
				depth--
			case depth == 1 && (c == ',' || c == ':' || c == ']' || c == '}'):
				item := bytes.TrimSpace(container[start:i]) // empty only in an empty list or object
				if len(item) > 0 && !yield(item) {
					return
				}
				start = i + 1
			}
		}
	}
}

// oneOrMany yields the elements of a list, and any other value as it is.
func oneOrMany(value []byte) iter.Seq[[]byte] {
	if value[0] == '[' {
		return itemsOf(value)
	}
	return func(yield func([]byte) bool) { yield(value) }
}

// eachMember visits the members of an object in their order, also those whose name is repeated.
func (b *jsonBody) eachMember(object []byte, visit func(name string, value []byte) error) error {
	var quotedName []byte // the name whose value is the next item; nil if the next item is a name
	for item := range itemsOf(object) {
		if quotedName == nil {
			quotedName = item
			continue
		}
		name, err := b.decodeString(quotedName)
		if err != nil {
			return err
		}
		if err := visit(name, item); err != nil {
			return err
		}
		quotedName = nil
	}
	return nil
}

// decodeString decodes a JSON string other than an image, and counts it against the limits.
func (b *jsonBody) decodeString(quoted []byte) (text string, err error) {
	b.stringsRead++
	switch {
	case b.stringsRead > maxItems:
		return "", fmt.Errorf("the body has more than %d names and values", maxItems)
	case len(quoted) > maxTextBytes:
		return "", errLongText
	}
	err = json.Unmarshal(quoted, &text)
	return text, err
}

// setMember sets a parameter from a member of the body. A null value counts as absent.
func (b *jsonBody) setMember(name string, value []byte) error {
	switch {
	case string(value) == "null":
		return nil
	case name == "input":
		return b.setInput(value)
	case !b.knows(name):
		return b.ignore(name)
	// These parameters are JSON numbers, whose text is parsed as if it came from the URL.
	case name == "top" || name == "dimensions" || name == "threshold":
		return b.set(name, string(value))
	// The object {"colour": ["red", "blue"]} stands for the filters colour=red and colour=blue.
	case name == "filter" && value[0] == '{':
		return b.eachMember(value, func(column string, value []byte) error { return b.setTexts(name, column+"=", value) })
	}
	return b.setTexts(name, "", value)
}

// setTexts sets a parameter from a string or a list of strings, and puts prefix before each. prefix is "column=" within a
// filter object, and otherwise empty. A number is refused, since values are compared as texts, and 7 and 007 differ.
func (b *jsonBody) setTexts(name, prefix string, value []byte) error {
	onlyStrings := false // stays false for an empty list
	for item := range oneOrMany(value) {
		onlyStrings = item[0] == '"'
		if !onlyStrings {
			break
		}
		b.columnBytes += len(prefix)
		if b.columnBytes > maxColumnBytes {
			return fmt.Errorf("the filters repeat more than %d MiB of column names; send fewer values", maxColumnBytes>>20)
		}
		text, err := b.decodeString(item)
		if err != nil {
			return err
		}
		if err := b.set(name, prefix+text); err != nil {
			return err
		}
	}
	if !onlyStrings {
		return fmt.Errorf("%.100s must be a string, or a list of one or more strings; quote numbers", strings.TrimSpace(name+" "+strings.TrimSuffix(prefix, "=")))
	}
	return nil
}

// setInput adds an image or a list of images, each as a data URL or in base64.
func (b *jsonBody) setInput(value []byte) error {
	for item := range oneOrMany(value) {
		var text string
		// Text that is not UTF-8 is refused before it is decoded, since each invalid byte would grow to three.
		isString := item[0] == '"' && utf8.Valid(item)
		if !isString || json.Unmarshal(item, &text) != nil {
			return errors.New("input must be an image in base64 or a list of them")
		}
		// The errors number an image by len(b.input), the count of those before it.
		if strings.HasPrefix(text, "http:") || strings.HasPrefix(text, "https:") {
			return fmt.Errorf("input %d is a URL, which this server does not fetch: send the image itself in base64", len(b.input))
		}
		// A data URL has its base64 after the first comma.
		if strings.HasPrefix(text, "data:") {
			_, text, _ = strings.Cut(text, ",")
		}
		file, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return fmt.Errorf("input %d is not an image in base64: %w", len(b.input), err)
		}
		if err := b.addImage(file); err != nil {
			return err
		}
	}
	return nil
}
