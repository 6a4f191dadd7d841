package devices

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/recipe"
)

// recipeFor returns a recipe for an engine, and removes the limits of the libraries for the time of a test.
func recipeFor(t *testing.T, engine string) *recipe.Recipe {
	t.Setenv(isaOneDNN, "")
	t.Setenv(isaOpenBLAS, "")
	r, err := recipe.Load("demo", "engine.name="+engine, "engine.precision=f32")
	require.NoError(t, err)
	return r
}

// Once oneDNN has started, no run may lower the level that later runs record, even if it takes another engine itself.
func TestALaterRunRecordsTheLevelInUse(t *testing.T) {
	if !strings.HasPrefix(onednn.ISA(), "avx") {
		t.Skip("this needs oneDNN and a processor with AVX2")
	}
	for engine, refused := range map[string]bool{"onednn": true, "gorgonia": true, "cuda": false} {
		r := recipeFor(t, engine)
		before := newRunISA("f32")
		err := UseISAInProgram(r, "sse41")
		require.Equal(t, refused, err != nil, "%s: %v", engine, err)
		require.Equal(t, before, newRunISA("f32"), engine)
		require.Empty(t, os.Getenv(isaOpenBLAS), engine)
	}
}

// A new run takes its level from oneDNN's variable, so it is refused if that was set after the libraries had started.
func TestALimitThatComesTooLateIsNotRecorded(t *testing.T) {
	kernels := gorgonia.KernelsOf(gorgonia.New().Description()).ISA
	if !strings.HasPrefix(onednn.ISA(), "avx") || kernels == "" || kernels == "Nehalem" {
		t.Skip("this needs oneDNN, OpenBLAS and a processor with AVX2")
	}
	r := recipeFor(t, "gorgonia")
	t.Setenv(isaOneDNN, "SSE41")
	require.ErrorContains(t, UseISAInProgram(r, "auto"), "ONEDNN_MAX_CPU_ISA=SSE41 and OPENBLAS_CORETYPE=Nehalem")

	// oneDNN keeps to this level, but OpenBLAS does not.
	level := isaLevel{name: onednn.ISA(), processor: "Nehalem"}
	require.Equal(t, "OpenBLAS's kernels for "+kernels, otherISAInUse(r, level))
}

func TestSettleISA(t *testing.T) {
	if !strings.HasPrefix(onednn.ISA(), "avx") {
		t.Skip("this needs oneDNN and a processor with AVX2")
	}
	type example struct{ engine, precision, stated, limit, want, cause string }
	highest := highestISA("f32", "")
	examples := []example{
		{"onednn", "f32", "avx2", "", "avx2", ""},
		{"onednn", "f32", "sse41", "", "sse41", ""},
		{"onednn", "f32", "auto", "SSE41", "auto", ""},
		{"onednn", "f32", "avx2", "AVX2", "avx2", ""},
		{"onednn", "f32", "avx2", "SSE41", "sse41", isaOneDNN},
		{"onednn", "f32", "sse41", "AVX2", "avx2", isaOneDNN},
		{"onednn", "f32", "sse41", "ALL", highest, isaOneDNN},
		{"onednn", "f32", "avx2", "AVX2_VNNI", "avx2", ""},
		{"gorgonia", "f32", "avx2", "SSE41", "avx2", ""},
		{"xla", "f32", "avx2", "SSE41", "avx2", ""},
		{"onednn", "bf16", isaBF16, "AVX2", isaBF16, ""},
	}
	for _, l := range isaLevels() {
		if !l.supported {
			examples = append(examples, example{"onednn", "f32", l.name, "", highest, "lacks it"},
				example{"gorgonia", "f32", l.name, "", highest, "lacks it"}, example{"xla", "f32", l.name, "", l.name, ""})
		}
	}
	for _, c := range examples {
		r := recipeFor(t, c.engine)
		r.Engine.Precision = c.precision
		r.Engine.ISA = c.stated
		t.Setenv(isaOneDNN, c.limit)
		warning := SettleISA(r, "")
		require.Equal(t, c.want, r.Engine.ISA, c)
		require.Equal(t, c.cause == "", warning == "", c)
		require.Contains(t, warning, c.cause, c)
	}
}
