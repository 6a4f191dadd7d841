package method

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/recipe"
)

func TestEvaluationsAreNamedAfterTheirImages(t *testing.T) {
	for _, c := range []struct {
		protocol       string
		heldOut, given bool
		want           string
	}{
		{recipe.ProtocolKnown, true, false, "validation"},
		{recipe.ProtocolNew, false, true, "test"},
		{recipe.ProtocolAll, true, false, "training"},
		{recipe.ProtocolTrain, false, false, "training"},
		{recipe.ProtocolTrain, false, true, "test"},
	} {
		r := recipe.Default()
		r.Data.Protocol = c.protocol
		cfg := Config{Recipe: r, Data: &dataset.Set{HeldOut: c.heldOut}, Plan: &split.Plan{Given: c.given}}
		assert.Equal(t, c.want, evaluatedImages(cfg), "%+v", c)
	}
}
