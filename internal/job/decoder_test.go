package job

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// resolveOn resolves a request on a machine with or without libjpeg-turbo, and reports whether the library was missed.
func resolveOn(t *testing.T, q Request, hasTurbo bool) (r *recipe.Recipe, missed bool) {
	q.Events = func(e event.Event) {
		missed = missed || strings.Contains(e.Line(), "apt-get install libturbojpeg0")
	}
	p := newPreparation(q)
	p.hasTurbo = func() bool { return hasTurbo }
	require.NoError(t, p.resolve(t.Context()))
	return p.Recipe, missed
}

func TestNewRunsOnJPEGFilesUseTurboOrSayThatItIsMissing(t *testing.T) {
	q := request(t)
	for _, q.Purpose = range []Purpose{Train, DryRun, Submit, Work} {
		r, missed := resolveOn(t, q, true)
		require.Equal(t, dataset.DecoderTurbo, r.Data.Decoder)
		require.False(t, missed)

		r, missed = resolveOn(t, q, false)
		require.Equal(t, dataset.DecoderGo, r.Data.Decoder)
		require.Equal(t, q.Purpose != Submit, missed, "the pods of a Job decide for themselves")
	}
}

func TestOtherRunsKeepGosDecoderOnEveryMachine(t *testing.T) {
	for name, change := range map[string]func(t *testing.T, q *Request){
		"the recipe sets it":  func(_ *testing.T, q *Request) { q.Set = []string{"data.decoder=go"} },
		"a raw pack's pixels": func(_ *testing.T, q *Request) { q.Set = []string{"data.store=16"} },
		"generated images":    func(_ *testing.T, q *Request) { q.File, q.Data = "demo", "" },
		"data out of reach":   func(_ *testing.T, q *Request) { q.Purpose, q.Data = Submit, "elsewhere" },
		"PNG files": func(t *testing.T, _ *Request) {
			files, err := filepath.Glob("photos/*/*.jpg")
			require.NoError(t, err)
			for _, file := range files {
				require.NoError(t, os.Rename(file, file+".PNG"))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			q := request(t)
			change(t, &q)
			for _, hasTurbo := range []bool{true, false} {
				r, missed := resolveOn(t, q, hasTurbo)
				require.Equal(t, dataset.DecoderGo, r.Data.Decoder)
				require.False(t, missed)
			}
		})
	}
}

func TestARunKeepsItsDecoderWhenResumedOrJoinedElsewhere(t *testing.T) {
	for _, hadTurbo := range []bool{false, dataset.HasTurbo()} {
		q := request(t)
		begun, _ := resolveOn(t, q, hadTurbo)
		_, err := Agree(t.Context(), q, begun)
		require.NoError(t, err)

		require.NoError(t, os.Mkdir(q.Out, 0o755))
		require.NoError(t, rundir.WriteRecipe(q.Out, begun))
		q.Resume = true
		require.Equal(t, begun.Hash(), prepared(t, q).Recipe.Hash())
	}
}
