package recipe

import (
	"bytes"
	"slices"
	"strings"
)

// The pods of a Kubernetes Job get a resolved recipe, and the machine that resolves it may not see their run. So a comment in
// the last line lists the keys that the user has stated. All other keys are defaults, and yield to the values of a run that has
// begun.

const ownKeysTitle = "# A run that has begun keeps its own values, except for these keys:"

// OwnKeys returns the comment line that lists the keys which the user has stated, given the origins of a resolved recipe. It is for
// metrix's own commands, like Resolve.
func OwnKeys(origins []Origin) string {
	line := ownKeysTitle
	for _, o := range origins {
		if o.ownKey != "" {
			line += " " + o.ownKey
		}
	}
	return line + "\n"
}

// ownKeysIn returns the keys that the text of a recipe lists as the user's. It is nil if there is no such line.
func ownKeysIn(text []byte) []string {
	_, rest, found := bytes.Cut(text, []byte("\n"+ownKeysTitle))
	if !found {
		return nil
	}
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	return append([]string{}, strings.Fields(string(line))...)
}

// ListsOwnKey reports whether a line of OwnKeys has a key.
func ListsOwnKey(line, key string) bool { return slices.Contains(ownKeysIn([]byte("\n"+line)), key) }

// isOwn reports whether the user has stated a key, in a file, in an override or with --from.
func (s *resolution) isOwn(key string) bool {
	if s.facts.From != "" && namesInitialModel(key) {
		return true
	}
	isDefault := s.baseOwnKeys != nil && s.inBase(key) && !slices.Contains(s.baseOwnKeys, key)
	return s.stated(key) && !s.isOfBuiltIn(key) && !s.statedBy(fromPin, key) && !isDefault
}

func namesInitialModel(key string) bool { return key == "model.pretrained" || key == "model.parent" }

// yieldsToRun reports whether a key takes its value from a run that has begun. A stated name does not, since it tells the recipe
// from other recipes. Nor do a stated workers and data.path, since each command has its own.
func (s *resolution) yieldsToRun(key string) bool {
	ofCommand := key == "name" || key == "workers" || key == "data.path"
	return !s.stated(key) || !s.isOwn(key) && !ofCommand
}
