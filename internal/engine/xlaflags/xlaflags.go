// Package xlaflags reads the environment variable from which XLA takes its options, so that a flag can be added to the user's flags.
package xlaflags

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// Env names XLA's variable. Its value is flags if it begins with a hyphen, and otherwise the name of a file with flags.
const Env = "XLA_FLAGS"

// leadingFlags matches as much of a text as XLA reads. It stops at the first word that is no flag, such as a comment. A value may be quoted.
var leadingFlags = regexp.MustCompile(`(?s)^(?:\s*-(?:[\w-]*=(?:'[^']*'|"(?:\\.|[^"\\])*")|\S*))*`)

// Read returns the flags that XLA takes from Env, or from the file that it names.
func Read() (string, error) {
	text := os.Getenv(Env)
	if trimmed := strings.TrimSpace(text); trimmed != "" && !strings.HasPrefix(trimmed, "-") {
		contents, err := os.ReadFile(text)
		if err != nil {
			return "", fmt.Errorf("%s must be flags that begin with --, or name a file that has them: %w", Env, err)
		}
		text = string(contents)
	}
	return flagsIn(text), nil
}

func flagsIn(text string) string { return strings.TrimSpace(leadingFlags.FindString(text)) }

// With returns a value for Env: the flags that Read has returned, and then a further one. Of two flags with one name, the last counts.
func With(flags, further string) string { return strings.TrimSpace(flags + " " + further) }
