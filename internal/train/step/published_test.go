package step_test

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// published is what the code of a paper's authors has computed, in float64. testdata/published.json names each repository and commit.
type published struct {
	Row                  string
	Classes, Images, Dim int
	Proxies              []float32
	Steps                []struct {
		Embeddings []float32 // before their normalisation
		Gradient   []float64 // with respect to Embeddings
		Loss       *float64  // nil for XBM, whose value differs by terms without a gradient
	}
}

// publishedRecipes are the built-in recipes of each recording.
var publishedRecipes = map[string][]string{
	"metrix":                 {"sop/proxy_anchor_metrix_feature"},
	"oml":                    {"sop/oml_vit_s16"},
	"hyp_vit":                {"sop/hyp_vit_s16"},
	"recall_at_k":            {"sop/recall_at_k", "sop/recall_at_k_vit_b16"},
	"recall_at_k with SiMix": {"sop/recall_at_k"},
	"xbm":                    {"sop/contrastive_xbm"},
	"smooth_ap":              {"sop/smooth_ap"},
	"proxy_nca_pp":           {"sop/proxy_nca_pp"},
	"norm_softmax":           {"sop/normsoftmax"},
	"roadmap":                {"sop/roadmap"},
}

// recipe has the loss and the memory of a built-in recipe, for a tiny network and the recorded batches. The code of the Metrix paper
// has no mixup for its best row, so only SiMix is compared.
func (p published) recipe(t *testing.T, name string) *recipe.Recipe {
	builtIn, err := recipe.Load(name)
	require.NoError(t, err)
	set := fmt.Sprintf("batch.classes=%d batch.images=%d batch.shards=1 model.dim=%d data.synth.classes=%d",
		p.Classes, p.Images, p.Dim, max(p.Classes, len(p.Proxies)/p.Dim))
	if p.Row == "recall_at_k with SiMix" {
		set += " loss.form=recall_at_k " + sameClass
	}
	r := mustResolve(t, set)
	r.Loss = builtIn.Loss
	delete(r.Loss.Params, "by_k") // RS@k was recorded from a later commit than its scores were, with temperatures of 1
	r.Memory = builtIn.Memory
	r.Memory.StartStep = 1
	return r
}

// withEmbeddings is an engine whose network gives out the embeddings that it is told, and keeps their gradient. It mixes halfway.
type withEmbeddings struct {
	engine.Engine
	engine.Replica
	rows, gradient []float32
}

func (e *withEmbeddings) Open(c engine.Config) (_ engine.Replica, err error) {
	e.Replica, err = e.Engine.Open(c)
	return e, err
}

type givenTape struct {
	engine.Tape
	rows []float32
}

func (t givenTape) Embeddings() []float32 { return t.rows }

func (e *withEmbeddings) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	tape, err := e.Replica.Forward(x, n, opt)
	return givenTape{tape, e.rows}, err
}

func (e *withEmbeddings) Compare(c engine.Comparison) ([]engine.Value, error) {
	c.Mix.Lambda = 0.5
	return e.Replica.Compare(c)
}

func (e *withEmbeddings) Backward(t engine.Tape, dOut []float32, opt engine.Backward) ([]float32, error) {
	e.gradient = slices.Clone(dOut)
	return e.Replica.Backward(t.(givenTape).Tape, dOut, opt)
}

func TestPublishedRecipesHaveTheLossesAndGradientsOfTheirAuthors(t *testing.T) {
	text, err := os.ReadFile("testdata/published.json")
	require.NoError(t, err)
	var rows []published
	require.NoError(t, json.Unmarshal(text, &rows))
	require.Len(t, rows, len(publishedRecipes))
	for _, p := range rows {
		require.Contains(t, publishedRecipes, p.Row)
		for _, name := range publishedRecipes[p.Row] {
			t.Run(p.Row+" in "+name, func(t *testing.T) { p.requireSteps(t, p.recipe(t, name)) })
		}
	}
}

// requireSteps takes the recorded steps with a recipe.
func (p published) requireSteps(t *testing.T, r *recipe.Recipe) {
	e := &withEmbeddings{Engine: gorgonia.New()}
	w := workersOf(t, r, e, 1)[0]
	state, err := w.State()
	require.NoError(t, err)
	require.Len(t, state.Proxies, len(p.Proxies))
	copy(state.Proxies, p.Proxies)
	w.Written()
	for at, want := range p.Steps {
		e.rows = make([]float32, len(want.Embeddings))
		metrix.Normalize(e.rows, want.Embeddings, p.Dim)
		got, err := w.Step(t.Context(), w.place, w.batch(run.Step(at)))
		require.NoError(t, err)
		if want.Loss != nil {
			require.InEpsilon(t, *want.Loss, got.Loss.Total(), 1e-4)
		}
		gradient := make([]float32, len(e.rows))
		metrix.NormalizeBackward(gradient, e.gradient, want.Embeddings, p.Dim)
		apart := relativeDistance(want.Gradient, gradient)
		t.Logf("the gradient of step %d differs by %.1e", at, apart)
		require.Less(t, apart, 1e-4)
	}
}

func relativeDistance(want []float64, got []float32) float64 {
	var difference, norm float64
	for i, x := range want {
		difference = math.Hypot(difference, float64(got[i])-x)
		norm = math.Hypot(norm, x)
	}
	return difference / norm
}
