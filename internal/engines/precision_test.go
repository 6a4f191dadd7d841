package engines

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

func TestWhereBF16IsSlow(t *testing.T) {
	for isa, want := range map[string]string{"avx512_core": "emulated", "avx512_core_amx": "AMX", "avx512_core_bf16": ""} {
		got := slowBF16(recipe.Engine{Precision: "bf16", ISA: isa})
		require.Contains(t, got, want, isa)
		require.Equal(t, want == "", got == "", isa)
		require.Empty(t, slowBF16(recipe.Engine{Precision: "f32", ISA: isa}))
	}
}

func TestInferenceTakesF32WhereThePrecisionIsUnavailable(t *testing.T) {
	r, err := recipe.Parse("mixed", []byte("engine: {precision: bf16}"), nil)
	require.NoError(t, err)
	eng, at, err := OpenToEmbed(r, "gorgonia", slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	require.Equal(t, "gorgonia", eng.Name())
	require.Equal(t, "f32", at.Precision)
	require.Equal(t, "bf16", r.Engine.Precision)
}
