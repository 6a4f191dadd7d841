package dataset

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// parseObject returns the values of a JSON object as the cells of a table. Like Python, it accepts NaN and Infinity, which are empty.
func parseObject(text []byte) (map[string]string, error) {
	var values map[string]json.RawMessage
	err := json.Unmarshal(text, &values)
	if err != nil {
		err = json.Unmarshal(withoutNaN(text), &values)
	}
	if err != nil || !utf8.Valid(text) {
		return nil, fmt.Errorf("%q is not a JSON object in UTF-8", clip(string(text)))
	}
	cells := map[string]string{}
	for key, value := range values {
		var cell string
		err := json.Unmarshal(value, &cell)
		if err == nil && strings.ContainsRune(cell, utf8.RuneError) {
			err = json.Unmarshal(withoutLoneSurrogates(value), &cell)
		}
		if err != nil {
			cell = strings.TrimSuffix(string(value), ".0") // as pandas writes whole numbers with a gap
		}
		cells[key] = strings.Clone(cell[:min(len(cell), maxTableCell+1)])
	}
	return cells, nil
}

var stringOrNaN = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|NaN|-?Infinity`)

// withoutNaN replaces NaN and Infinity by null, except in strings.
func withoutNaN(text []byte) []byte {
	return stringOrNaN.ReplaceAllFunc(text, func(token []byte) []byte {
		if token[0] == '"' {
			return token
		}
		return []byte("null")
	})
}

// jsonEscape matches a pair of surrogates, a lone one, or any other escape.
var jsonEscape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\ud[89a-f]..|\\.`)

// withoutLoneSurrogates spells out the lone surrogates of a JSON string, all of which Go would decode as one character. Python writes
// the byte 0xB0 of a name that is not UTF-8 as \udcb0. That becomes %B0, as in disk.Text.
func withoutLoneSurrogates(text []byte) []byte {
	return jsonEscape.ReplaceAllFunc(text, func(escape []byte) []byte {
		if len(escape) != len(`\udcb0`) {
			return escape
		}
		code, _ := strconv.ParseUint(string(escape[2:]), 16, 16) // The string is valid JSON.
		if code>>8 == 0xdc {
			return fmt.Appendf(nil, "%%%02X", code&0xff)
		}
		return fmt.Appendf(nil, "%%u%04X", code)
	})
}
