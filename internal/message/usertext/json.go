package usertext

import (
	"encoding/json"
	"strings"
)

// JSON writes texts, numbers and lists of them compactly, and escapes only what it must.
func JSON(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // Such values can always be written.
	return strings.TrimSuffix(text.String(), "\n")
}
