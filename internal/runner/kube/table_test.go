package kube

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

func TestARowHasTheWarningsOfAllItsSeeds(t *testing.T) {
	text := string(recipe.Default().Canonical())
	runs := []Planned{
		{ID: "a", Folder: "a-s1", Recipe: text, Failure: "evicted", Row: &Row{Name: "a", Seed: 1, Warnings: []string{"shared"}}},
		{ID: "a", Folder: "a-s2", Recipe: text, Failure: "evicted", Row: &Row{Name: "a", Seed: 2, Warnings: []string{"shared", "second"}}},
	}
	table, err := Table(t.Context(), t.TempDir(), runs, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"shared", "second"}, table.Rows[0].Warnings)
}

func TestPrecisionsThatFollowFromTheRecipesAreNotBlamedOnTheHardware(t *testing.T) {
	inF32 := recipe.Engine{ISA: "auto", Precision: "f32"}
	require.False(t, hardwareDiffered([]recipe.Engine{inF32, inF32, {ISA: "avx512_core_bf16", Precision: "bf16"}}))
	require.True(t, hardwareDiffered([]recipe.Engine{inF32, {ISA: "auto", Precision: "bf16"}}))
}
