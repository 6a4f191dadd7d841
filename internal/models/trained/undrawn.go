package trained

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Undrawn returns a network whose Init leaves the backbone's weight matrices at zero, if a recipe's initial model will replace
// them. Random initialisation takes a second per 25 million weights. Parameters that a file may lack, such as the head or
// LoRA's adapters, keep their usual initialisation.
func Undrawn(r *recipe.Recipe, n *model.Network) *model.Network {
	if r.Model.Pretrained == "" {
		return n
	}
	undrawn := *n
	undrawn.Params = slices.Clone(n.Params)
	for i, p := range n.Params {
		isRandom := p.Start == model.Kaiming || p.Start == model.Small
		if isRandom && !strings.HasPrefix(p.Name, "embedding") && !strings.Contains(p.Name, ".lora_") {
			undrawn.Params[i].Start = model.Zero
		}
	}
	return &undrawn
}
