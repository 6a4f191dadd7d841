package split

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

func TestQueriesAreComparedWithTrainingImagesOutsideTheGallery(t *testing.T) {
	dir := t.TempDir()
	writeMotifs(t, filepath.Join(dir, "train"), 0, 3, 4, 6)
	for class := range 3 {
		writeMotif(t, filepath.Join(dir, "query"), class, 7, 4)
		writeMotif(t, filepath.Join(dir, "query"), class, 7, 6)
		writeMotif(t, filepath.Join(dir, "gallery"), class, 8, 4)
	}
	writeMotif(t, filepath.Join(dir, "query"), 1, 2, 8)
	_, plan := open(t, Source{Data: dir}, asking(recipe.ProtocolAuto, 1))
	near, err := NearTraining(t.Context(), plan.Pool, plan.Test)
	require.NoError(t, err)
	require.Len(t, near, 1)
	require.Equal(t, "c1m2_8.png", filepath.Base(plan.Pool.Images[near[0]].Path))

	plan.Test.Gallery = plan.Test.Train
	near, err = NearTraining(t.Context(), plan.Pool, plan.Test)
	require.NoError(t, err)
	require.Empty(t, near, "the embeddings of the gallery show it")
}
