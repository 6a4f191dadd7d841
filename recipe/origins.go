package recipe

import (
	"slices"
	"strings"
)

// Origin says where the value of a key came from.
type Origin struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	From  string `json:"from"` // a line of a file, an override, what has completed the recipe, or a default with its condition
	// Note, if not empty, is a sentence for whoever has set the key: it has no effect, or does not follow the batch size.
	Note string `json:"note,omitempty"`
}

// Dependent explains a default that depends on other keys, on the pretrained model, on the data or on the hardware.
type Dependent struct{ Key, Default, When string }

// Dependents lists them. Of several for a key, the last that applies holds.
func Dependents() (all []Dependent) {
	rules := slices.Concat(dependents(), scalingRules(), mixDependents())
	slices.SortStableFunc(rules, func(a, b dependent) int { // what a Completer sets counts as set, so it has the last word
		if a.key == b.key && (a.set == nil) != (b.set == nil) {
			return map[bool]int{true: 1, false: -1}[a.set == nil]
		}
		return strings.Compare(a.key, b.key)
	})
	for _, d := range rules {
		all = append(all, Dependent{usualPath(Default(), d.key), d.value, d.when})
	}
	return all
}

// origins explains every key of a recipe.
func origins(s section, path string, given map[string]string, applied map[string]dependent, notes map[string]string) (all []Origin) {
	for _, f := range s.fields() {
		key := join(path, f.key)
		if sub, ok := f.value.(section); ok {
			all = append(all, origins(sub, key, given, applied, notes)...)
			continue
		}
		rule := key
		if _, isLevel := s.(*MixLevel); isLevel {
			rule = eachLevelKey
		} else if key == "loss.params" {
			rule = eachParameter
		}
		o := Origin{Key: join(path, f.shownKey()), Value: f.shownValue(), From: given[key], Note: notes[key]}
		_, replaced := applied[key]
		switch d, depends := applied[rule]; {
		case o.From != "" && replaced:
			o.From += ", scaled to the batch size"
		case o.From != "":
		case !depends:
			o.From = "default"
		case d.when == "always":
			o.From = "default: " + strings.ReplaceAll(d.value, "`", "")
		default:
			o.From = "default if " + strings.ReplaceAll(d.when, "`", "")
		}
		all = append(all, o)
	}
	return all
}
