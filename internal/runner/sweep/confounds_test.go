package sweep

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/recipe"
)

func TestRowsAreSaidToDifferInWhatTheUserHasNotVaried(t *testing.T) {
	t.Chdir(t.TempDir())
	const live = "model: {arch: conv4, norm: batch, batchnorm: live}\nbatch: {classes: 8, images: 2, shards: 2}\nmix: {level: feature, hardest: 0}\n"
	old, err := recipe.Parse("old", []byte("name: old\n"+live), []string{"batch.spread=no"})
	require.NoError(t, err)
	for name, text := range map[string]string{
		"live.yaml": "name: live\n" + live, "old.yaml": string(old.Canonical()),
		"frozen.yaml":   "extends: live.yaml\nname: frozen\nmodel: {batchnorm: frozen}",
		"group.yaml":    "extends: live.yaml\nname: group\nmodel: {norm: group}",
		"baseline.yaml": "extends: sop/contrastive_baseline\nname: baseline",
		"mixup.yaml":    "extends: sop/contrastive_metrix_embed\nname: mixup\nbatch: {shards: 4}",
	} {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o666))
	}
	for name, c := range map[string]struct{ files, grid, want string }{
		"a grid of batch norm":    {"live.yaml", "model.batchnorm=live,frozen", ""},
		"a grid of shards":        {"live.yaml", "batch.shards=1,2", ""},
		"a grid of micro-batches": {"live.yaml", "batch.micro=4,16", ""},
		"a grid of spreading":     {"live.yaml", "batch.spread=no,yes", ""},
		"a grid of rates":         {"live.yaml", "optimizer.lr=0.1,0.2", ""},
		"a grid of groups":        {"group.yaml", "loss.group_classes=0,4", ""},
		"a grid of batches": {"group.yaml", "batch.classes=8,16",
			"the row group batch.classes=16 also differs from group batch.classes=8 in shards (4 instead of 2) and groups of negatives (2 instead of 1)"},
		"the user's files": {"live.yaml frozen.yaml group.yaml", "", ""},
		"a rule": {"live.yaml", "mix.partners=batch,shard",
			"the row live mix.partners=shard also differs from live mix.partners=batch in spread classes (no instead of yes)"},
		"a run's recipe": {"old.yaml live.yaml", "",
			"the row live also differs from old in spread classes (yes instead of no)"},
		"built-in recipes": {"baseline.yaml mixup.yaml", "",
			"the row mixup also differs from baseline in batch norm (frozen instead of live) and spread classes (no instead of yes)"},
	} {
		o := grid(t)
		o.Values = strings.Fields(c.grid)
		rows, err := o.Rows(t.Context(), strings.Fields(c.files), nil)
		require.NoError(t, err, name)
		require.Equal(t, c.want, strings.Join(report.Confounds(rows), "\n"), name)
	}
}

func TestTheShardsThatASweepSetsAreNotTheUsers(t *testing.T) {
	o := grid(t)
	rows, err := o.Rows(t.Context(), []string{"paper/sop"}, nil)
	require.NoError(t, err)
	said := report.Confounds(rows)
	require.Len(t, said, 1)
	require.Regexp(t, `^the rows sop_contrastive_metrix_input, \S+ and \S+ also differ from sop_contrastive_baseline in batch norm \(frozen instead of live\) and shards`, said[0])
}
