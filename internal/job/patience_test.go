package job

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/rundir"
)

func TestTheRecipeOfAResumedRunRepeatsItsValidation(t *testing.T) {
	for _, c := range []struct{ began, asked, kept int }{{0, 3, 0}, {3, 0, endlessPatience}, {3, 5, 5}} {
		q := request(t, "batch.classes=4", "engine.name=gorgonia")
		require.NoError(t, os.Mkdir("data", 0o755))
		require.NoError(t, os.Rename("photos", "data/train"))
		photos(t, "lmn")
		require.NoError(t, os.Rename("photos", "data/test"))
		q.Data = "data"
		with := func(patience int, resume bool) Request {
			asked := q
			asked.Set = slices.Concat(q.Set, []string{fmt.Sprint("train.patience=", patience)})
			asked.Resume = resume
			return asked
		}
		first := prepared(t, with(c.began, false))
		require.Equal(t, c.began == 0, first.Needs.DeliversLast)
		require.NoError(t, os.MkdirAll("run", 0o755))
		require.NoError(t, rundir.WriteRecipe("run", first.Recipe))
		require.NoError(t, split.Store("run", first.Split))
		require.NoError(t, os.WriteFile(rundir.JournalFile("run"), nil, 0o644))
		require.NoError(t, first.Close(t.Context()))

		resumed := prepared(t, with(c.asked, true))
		require.Equal(t, c.kept, resumed.Recipe.Train.Patience)
		require.Equal(t, first.Split.Roles(), resumed.Split.Roles())
		_, err := Agree(t.Context(), with(c.asked, true), resumed.Recipe)
		require.NoError(t, err, "the other tasks of a job have the same flags")
		require.NoError(t, resumed.Close(t.Context()))

		repeated := with(c.kept, false)
		repeated.Out = "repeated"
		require.Equal(t, first.Split.Roles(), prepared(t, repeated).Split.Roles())
	}
}
