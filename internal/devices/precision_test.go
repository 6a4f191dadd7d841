package devices

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

func TestWhereBF16IsSlow(t *testing.T) {
	for _, c := range []struct {
		isa, layout         string
		oneDNN2             bool
		training, inference string
	}{
		{"avx512_core", "blocked", false, "emulated", "emulated"},
		{"avx512_core", "channels_last", false, "emulated", "emulated"},
		{"avx512_core_bf16", "blocked", true, "", ""},
		{"avx512_core_amx", "blocked", false, "engine.layout=channels_last", "--precision bf16"},
		{"avx512_core_amx", "channels_last", true, "oneDNN 3", ""},
		{"avx512_core_amx", "channels_last", false, "", ""},
	} {
		e := recipe.Engine{Precision: "bf16", ISA: c.isa, Layout: c.layout}
		for _, said := range [][2]string{{slowBF16(e, c.oneDNN2), c.training}, {slowInference(e, c.isa), c.inference}} {
			require.Contains(t, said[0], said[1], "%+v", c)
			require.Equal(t, said[1] == "", said[0] == "", "%+v", c)
		}
		e.Precision = "f32"
		require.Empty(t, slowBF16(e, c.oneDNN2))
	}
}

func TestDoctorSaysWhatANewerOneDNNWouldGain(t *testing.T) {
	require.Equal(t, needsOneDNN3, speedNote("f32", isaAMX, true))
	require.Contains(t, speedNote("bf16", isaEmulatingBF16, true), "emulated")
	require.Empty(t, speedNote("f32", isaEmulatingBF16, true))
	require.Empty(t, speedNote("f32", "avx2", true))
}

func TestTheLayoutReachesOneDNN(t *testing.T) {
	eng, _, err := Find(recipe.Engine{Name: "onednn", Precision: "f32", Layout: channelsLast}, RankDevice)
	if err != nil {
		t.Skip(err)
	}
	require.Contains(t, eng.Description(), "channels last")
}

func TestInferenceTakesF32WhereThePrecisionIsUnavailable(t *testing.T) {
	r, err := recipe.Parse("mixed", []byte("engine: {precision: bf16}"), nil)
	require.NoError(t, err)
	eng, at, err := OpenToEmbed(r, "gorgonia", slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	require.Equal(t, "gorgonia", eng.Name())
	require.Equal(t, "computing on the CPU with gorgonia in f32; bf16 is not available here", at.String())
	require.Equal(t, "bf16", r.Engine.Precision)
}

// A stored model in bf16 keeps its kernels, and so its embeddings. One that changes to bf16 takes the fastest.
func TestOnlyAChangeOfPrecisionChangesTheKernels(t *testing.T) {
	if isaForBF16() != "avx512_core_bf16" {
		t.Skip("needs a processor with AVX-512 and its bf16, but without AMX")
	}
	for stored, paired := range map[string]bool{"bf16": false, "f32": true} {
		e := recipe.Engine{Name: "onednn", Precision: stored, Layout: "blocked", Kernels: "plain"}
		UsePrecision(&e, "bf16")
		eng, _, err := Find(e, RankDevice)
		if err != nil {
			t.Skip(err)
		}
		require.Equal(t, paired, strings.HasSuffix(eng.Description(), ", paired"), stored)
	}
}
