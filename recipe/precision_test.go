package recipe

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// onProcessor are the facts of a run on a CPU with or without avx512_bf16.
func onProcessor(t *testing.T, bf16 bool) Facts {
	known := world{classes: 40, images: 20, aspect: 1}.facts(t)
	known.FastBF16 = func(*Recipe) bool { return bf16 }
	return known
}

func resolvedOn(t *testing.T, known Facts, file string, set ...string) *Recipe {
	t.Helper()
	r, _, _, err := Resolve(file, set, known)
	require.NoError(t, err, set)
	return r
}

func TestAPretrainedModelTakesBF16WhereTheProcessorHasIt(t *testing.T) {
	for set, want := range map[string]string{
		"": "bf16", "workers=3": "bf16", "engine.threads=1": "bf16", "engine.name=onednn": "bf16", "engine.isa=avx512_core_bf16": "bf16",
		"engine.isa=avx2": "f32", "engine.isa=avx512_core": "f32", "engine.isa=avx512_core_amx": "f32",
		"engine.name=gorgonia": "f32", "engine.name=xla": "f32", "engine.kernels=plain": "f32", "engine.layout=channels_last": "f32",
		"engine.precision=f32": "f32",
	} {
		for _, file := range []string{"finetune", "features"} {
			require.Equal(t, want, resolvedOn(t, onProcessor(t, true), file, strings.Fields(set)...).Engine.Precision, file, set)
			require.Equal(t, "f32", resolvedOn(t, onProcessor(t, false), file, strings.Fields(set)...).Engine.Precision, file, set)
		}
	}
	known := onProcessor(t, true)
	require.Equal(t, "f32", resolvedOn(t, known, "demo").Engine.Precision, "from scratch")
	known.From = "runs/tuned"
	require.Equal(t, "bf16", resolvedOn(t, known, "finetune").Engine.Precision, "--from")
	known.GPU = func(*Recipe) (gpus, bf16 bool) { return true, false }
	require.Equal(t, "f32", resolvedOn(t, known, "finetune").Engine.Precision, "on GPUs without bf16")
}

func TestARunKeepsItsPrecisionOnAnotherProcessor(t *testing.T) {
	for _, bf16 := range []bool{false, true} {
		known := onProcessor(t, !bf16)
		known.Begun = resolvedOn(t, onProcessor(t, bf16), "finetune")
		require.Equal(t, known.Begun.Hash(), resolvedOn(t, known, "finetune").Hash())
	}
}

// Such a run is compared with its command for --resume=auto, and its Job may have left the precision to the pods.
func TestARecipeWithoutTheKeyOfTheKernelsKeepsF32(t *testing.T) {
	text := string(resolvedOn(t, onProcessor(t, false), "finetune").Canonical())
	text = strings.Replace(text, "  kernels: paired\n", "", 1)
	known := onProcessor(t, true)
	file := filepath.Join(t.TempDir(), "job.yaml")
	require.NoError(t, os.WriteFile(file, []byte(strings.Replace(text, "  precision: f32\n", "", 1)), 0o644))
	require.Equal(t, "f32", resolvedOn(t, known, file).Engine.Precision)
	known.Earlier = parse(t, text)
	require.Empty(t, resolvedOn(t, known, "finetune").Changes(known.Earlier))
}
