package recipe

import (
	"cmp"
	"strings"
)

// Origin says where the value of a key came from.
type Origin struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	From  string `json:"from"` // From is a file's line, an override, a Completion's source, or a default with its condition.
	// Note, if not empty, is a sentence for whoever has set the key: that the key has no effect, does not follow the batch size, or
	// was changed to fit the run.
	Note string `json:"note,omitempty"`

	ownKey string // the key as Canonical writes it, if the user has stated it
}

// Dependent explains a default that depends on other keys, on the pretrained model, on the data or on the hardware.
type Dependent struct{ Key, Default, When string }

// Dependents lists the dependent defaults in the order in which they are applied. Of several for a key, the last that applies
// holds.
func Dependents() (all []Dependent) {
	defaults := Default()
	for _, r := range new(resolution).rules() {
		if r.key == levelKeys() {
			all = append(all, Dependent{eachLevelKey, r.value, r.when})
			continue
		}
		for _, key := range r.keys() {
			all = append(all, Dependent{usualPath(defaults, key), r.value, r.when})
		}
	}
	return all
}

// eachLevelKey stands for the keys of mix.input, mix.feature and mix.embed.
const eachLevelKey = "mix.LEVEL.*"

// origins explains every key.
func (s *resolution) origins() (all []Origin) {
	notes := s.notes()
	eachKey(s.Recipe, "", func(key string, f field) {
		o := Origin{
			Key:   strings.TrimSuffix(key, f.key) + f.shownKey(),
			Value: f.shownValue(),
			From:  cmp.Or(s.ruleOrigins[key], s.statedAt[key], "default"),
			Note:  notes[key],
		}
		if s.isOwn(key) || key == "model.parent" && s.isOwn("model.pretrained") {
			o.ownKey = key
		}
		all = append(all, o)
	})
	return all
}
