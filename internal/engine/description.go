package engine

import "strings"

// Description has the parts of what Engine.Description returns. That text is a stored format: runs and checkpoints keep it, and
// workers of a run compare it. So it is parsed here, and each engine parses its own details beside the code that writes them.
type Description struct {
	Name    string // Name is empty if the text names no engine.
	Details string
}

// ParseDescription reads "NAME: DETAILS".
func ParseDescription(text string) Description {
	name, details, isNamed := strings.Cut(text, ": ")
	if !isNamed {
		return Description{Details: text}
	}
	return Description{name, details}
}

// WithoutPrecision returns a description without the precision, which engines write as one of the details after a comma.
func WithoutPrecision(description string, p Precision) string {
	return strings.Replace(description, ", "+string(p), "", 1)
}

// Kernels is what the description of a CPU engine says of its library. It is zero if the description names none.
type Kernels struct {
	Library string // Library includes the version.
	ISA     string // ISA is the instruction set, as the library calls it.
}
