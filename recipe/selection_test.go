package recipe

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyPapersAndStoredRecipesSelectOnTheTestImages(t *testing.T) {
	for name, want := range map[string]bool{"sop/contrastive_baseline": true, "sop/oml_vit_s16": true, "sop/proxy_nca_pp": false, "finetune": false, "demo": false} {
		r, err := Load("../recipes/" + name + ".yaml")
		require.NoError(t, err)
		require.Equal(t, want, r.SelectsOnTest(false), name)
		require.False(t, r.SelectsOnTest(true), name)

		lacking := regexp.MustCompile(`  select_on_test: .*\n`).ReplaceAll(r.Canonical(), nil)
		stored, err := Parse(name, lacking, nil)
		require.NoError(t, err)
		require.True(t, stored.SelectsOnTest(false), name)
		require.Equal(t, want, stored.Hash() == r.Hash(), name)
	}
}
