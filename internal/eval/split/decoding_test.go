package split

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/recipe"
)

// requireRefusal checks that a new run is refused with the given words, before it has decoded an image.
func requireRefusal(t *testing.T, from Source, words string) {
	r, err := recipe.Parse("test", []byte("name: test"), nil)
	require.NoError(t, err)
	ctx := progress.With(t.Context(), func(s progress.Status) { require.NotEqual(t, thumbnailPhase, s.What) })
	var o Opener
	defer o.Close()
	_, _, err = o.Open(ctx, from, r)
	require.ErrorContains(t, err, words)
}

func TestOnlyImagesThatMustBeDecodedCountAgainstTheLimit(t *testing.T) {
	files := writeMotifs(t, t.TempDir(), 0, 12, 2, 3)
	want := decideAnew(t, Source{Data: files})
	requireSamePlan(t, want.Plan, decideAnew(t, Source{Data: files, MostDecoded: 120}).Plan)

	limited := Source{Data: files, MostDecoded: 119}
	requireRefusal(t, limited, "120 images are decoded")
	estimated := decideAnew(t, Source{Data: files, Estimated: true})
	require.ErrorContains(t, estimated.CheckDecoding(t.Context(), 119), "120 images are decoded")
	require.NoError(t, estimated.CheckDecoding(t.Context(), 120))

	require.Zero(t, decideAnew(t, limited, "data.near_duplicates=ignore").compared)
	decideAnew(t, limited, "data.protocol=new") // Only the classes of held-out images count.

	var pod Opener
	defer pod.Close()
	pod.TakeNearDuplicates(want.NearDuplicates())
	require.Equal(t, want.Roles(), decideWith(t, &pod, limited).Roles())

	resumed := limited
	resumed.Stored = t.TempDir()
	require.NoError(t, Store(resumed.Stored, want.Plan))
	require.NoError(t, decideAnew(t, resumed).CheckDecoding(t.Context(), 1))

	packed := Source{Data: filepath.Join(t.TempDir(), "pack"), MostDecoded: 1}
	require.NoError(t, dataset.Pack(t.Context(), packed.Data, want.set, dataset.PackOptions{Encoded: true}))
	require.Equal(t, want.Roles(), decideAnew(t, packed).Roles())
	require.NoError(t, os.Remove(filepath.Join(packed.Data, "thumbnails.records")))
	requireRefusal(t, packed, "this pack lacks their thumbnails")
}

func TestTheDecodingForATestIsRefusedBeforeTraining(t *testing.T) {
	dir := t.TempDir()
	for tile, part := range []string{"train", "query", "gallery"} {
		writeMotifs(t, filepath.Join(dir, part), 0, 4, 2+tile)
	}
	decideAnew(t, Source{Data: dir, MostDecoded: 40})
	requireRefusal(t, Source{Data: dir, MostDecoded: 39}, "40 images are decoded")

	validating := decideAnew(t, Source{Data: dir}, "data.validation=0.3")
	require.NotEmpty(t, validating.NearDuplicates())
	require.ErrorContains(t, validating.CheckDecodingOfTest(t.Context(), 39), "40 images are decoded")
}
