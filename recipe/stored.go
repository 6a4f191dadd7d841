package recipe

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/model"
)

// ParseStored reads the recipe that a run has stored, for a reader that does not train it. Another program may have trained that run, so
// its losses, sampler, optimizer, layout and architecture need not be registered in this one. Each other value must be in its range.
// No rule changes a value. A text that lacks keys is not a stored recipe, and is read as by Parse.
//
// Call ValidateModel before the model is used, and Validate before the recipe is trained.
func ParseStored(file string, src []byte) (*Recipe, error) {
	root, err := parseRecipe(file, src)
	if err != nil {
		return nil, err
	}
	// stackLayers decodes the file without applying any rule. anyNames accepts the names that this program has not registered.
	s, err := input{}.stackLayers([]layer{{file: file, root: root, anyNames: true}})
	if err != nil {
		return nil, err
	}
	if !s.baseHasAllKeys {
		return Parse(file, src, nil)
	}
	// migrate completes the recipe of an earlier release.
	const isRun = false // The recipe is only read.
	if err := s.migrate(isRun); err != nil {
		return nil, err
	}
	return s.Recipe, nil
}

// namesRegistered reports whether the value of a key names something that a program registers. For ParseStored, the decoder does not
// check these keys. The losses are not listed, since only Validate checks their names.
func namesRegistered(key string) bool {
	return slices.Contains([]string{"data.layout", "model.arch", "batch.sampler", "optimizer.name"}, key)
}

// ValidateModel is the part of Validate that inference needs: this program can build the network and prepare its input.
func (r *Recipe) ValidateModel() error {
	if _, known := model.Find(r.Model.Arch); !known {
		return fmt.Errorf("model.arch is %s, which this program does not have; open the model with the program that has trained it, "+
			"which can also export it to ONNX", quote(r.Model.Arch))
	}
	if p := cmp.Or(cropFits(r), networkExists(r)); p != nil {
		return errors.New(p.text)
	}
	return nil
}
