package devices

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engine/cuda"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/recipe"
)

func TestAutoTakesTheFirstEngineThatCanBeUsed(t *testing.T) {
	eng, faster, err := Find(recipe.Engine{Name: "auto", Precision: "f32"}, RankDevice)
	require.NoError(t, err, "the portable engine is always there")
	require.Equal(t, Names[len(faster)], eng.Name())
	for i, s := range faster {
		require.Equal(t, Names[i], s.Name)
		require.Error(t, s.Reason)
		_, err := openNamed(s.Name, "f32", RankDevice, nil)
		require.Error(t, err, "auto Skipped an engine that can be used")
	}
	_, _, err = Find(recipe.Engine{Name: "cudnn", Precision: "f32"}, RankDevice)
	require.ErrorContains(t, err, "use auto, xla, cuda, onednn or gorgonia")
}

// Processes of a host take the GPUs in turn, as torchrun's processes do.
func TestEachRankTakesItsCard(t *testing.T) {
	const four = 4
	for rank, want := range map[string]int{"0": 0, "3": 3, "4": 0, "9": 1} {
		got, err := DeviceOfRank(rank, four)
		require.NoError(t, err)
		require.Equal(t, want, got, "rank %q", rank)
	}
	got, err := DeviceOfRank("2", 0)
	require.NoError(t, err, "that there is no card is for the engine to say")
	require.Zero(t, got)
	for _, wrong := range []string{"", "first", "-1", "1.5"} {
		_, err := DeviceOfRank(wrong, four)
		require.ErrorContains(t, err, LocalRank)
	}
}

// A machine whose card or driver has failed must not stop a Job for good, as a wrong recipe does.
func TestAFailedMachineIsNotTheUsersMistake(t *testing.T) {
	for _, failure := range []cuda.Failure{cuda.Lost, cuda.Unavailable} {
		err := fmt.Errorf("opening: %w", &cuda.Error{Failure: failure, Sentence: "the card does not answer"})
		require.Equal(t, cli.ExitFailure, cli.ExitCode(Blame(err)))
	}
	lost := &xla.Error{Message: "INTERNAL: CUDA_ERROR_ILLEGAL_ADDRESS"}
	require.Equal(t, cli.ExitFailure, cli.ExitCode(Blame(fmt.Errorf("opening: %w", lost))))
	tooSmall := &cuda.Error{Failure: cuda.OutOfMemory, Sentence: "the card is too small"}
	for _, err := range []error{cuda.ErrNotBuilt, errors.New("no such precision"), tooSmall} {
		require.Equal(t, cli.ExitUsage, cli.ExitCode(Blame(err)))
	}
}

func TestCudaRefusesNonSquareImages(t *testing.T) {
	r, err := recipe.Parse("tall", []byte("data: {size: 64, width: 32, resize: 64}\nmodel: {arch: resnet18}"), nil)
	require.NoError(t, err)
	_, err = Of(r, "cuda")
	require.ErrorContains(t, err, "square images only")
	r.Data.Width = 0
	_, err = Of(r, "cuda")
	require.NoError(t, err)
}

func TestCudaRefusesASearchForInnerBlocks(t *testing.T) {
	r, err := recipe.Parse("search", []byte("model: {arch: resnet18, head: residual, features: keep, search: auto, inner_blocks: auto}"), nil)
	require.NoError(t, err)
	_, err = Of(r, "cuda")
	require.ErrorContains(t, err, "model.inner_blocks=no")
}
