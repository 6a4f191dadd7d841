package recipe

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipes"
)

func TestAStoredRecipeIsReadAsItWasWritten(t *testing.T) {
	for _, name := range recipes.Names() {
		written, err := Load(name)
		require.NoError(t, err)
		parsed, err := Parse(name, written.Canonical(), nil)
		require.NoError(t, err)
		stored, err := ParseStored(name, written.Canonical())
		require.NoError(t, err)
		require.Equal(t, parsed, stored, name)
		require.NoError(t, stored.ValidateModel(), name)
	}
}

func TestAStoredRecipeMayNameWhatAnotherProgramHasRegistered(t *testing.T) {
	for name, register := range map[string]func(r *Recipe){
		"loss":      func(r *Recipe) { r.Loss.Form = "own" },
		"same name": func(r *Recipe) { r.Loss.Form, r.Loss.Params = "sup_ap", map[string]float64{"own": 2} },
		"term":      func(r *Recipe) { r.Loss.Second.Form = "own" },
		"sampler":   func(r *Recipe) { r.Batch.Sampler = "own" },
		"optimizer": func(r *Recipe) { r.Optimizer.Name = "own" },
		"layout":    func(r *Recipe) { r.Data.Layout = "own" },
		"arch":      func(r *Recipe) { r.Model.Arch = "own" },
	} {
		written := Default()
		register(written)
		_, err := Parse(name, written.Canonical(), nil)
		require.ErrorContains(t, err, "own", "%s: this program cannot train it", name)
		stored, err := ParseStored(name, written.Canonical())
		require.NoError(t, err, name)
		require.Equal(t, string(written.Canonical()), string(stored.Canonical()), name)
		if name == "arch" {
			require.ErrorContains(t, stored.ValidateModel(), "the program that has trained it")
		} else {
			require.NoError(t, stored.ValidateModel(), name)
		}
	}
}

func TestADamagedStoredRecipeIsRefused(t *testing.T) {
	text := string(Default().Canonical())
	_, err := ParseStored("run", []byte(strings.Replace(text, "pool: class", "pool: other", 1)))
	require.ErrorContains(t, err, "model.pool")
	_, err = ParseStored("run", []byte("optimizer: {name: own}"))
	require.ErrorContains(t, err, "optimizer.name", "no run has stored this text")
	small := Default()
	small.Data.Resize = small.Data.Size - 1
	require.ErrorContains(t, small.ValidateModel(), "data.resize")
}

func FuzzParseStored(f *testing.F) {
	f.Add(Default().Canonical())
	f.Add([]byte("loss: {form: own}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := ParseStored("run", text)
		if err != nil || r.ValidateModel() != nil {
			return
		}
		require.Positive(t, r.Data.Transform().Bounds().X)
	})
}
