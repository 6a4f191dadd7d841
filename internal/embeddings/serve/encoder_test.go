package serve

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/models/trained"
)

func TestTheFitIsPartOfAModelsID(t *testing.T) {
	s := newShop(t)
	fitted := func(fit string) *pair {
		n, err := trained.Open(t.Context(), s.dir+"/run", nil)
		require.NoError(t, err)
		n.Published = true // only those take another fit
		require.NoError(t, n.SetFit(fit))
		n.Published = false
		e, err := encoder.New(n, "gorgonia", 1)
		require.NoError(t, err)
		require.NoError(t, e.Close())
		return &pair{model: &model{Encoder: e}}
	}
	crops, squeezes := fitted(dataset.FitCrop), fitted(dataset.FitSqueeze)
	require.Equal(t, "shop:"+crops.model.Maker.Network[:12], crops.model.Name, "as in earlier releases")
	for _, server := range []*pair{crops, squeezes} {
		for _, asked := range []*pair{crops, squeezes} {
			for _, id := range []string{asked.model.Name, encoder.ExactID(asked.model.Maker)} {
				require.Equal(t, server == asked, server.check(&question{model: id}) == nil)
			}
		}
	}
	squeezes.index = new(collection)
	require.NoError(t, squeezes.check(&question{model: crops.model.Name}), "its id in earlier releases")
}
