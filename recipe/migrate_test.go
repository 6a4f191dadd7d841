package recipe

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// storedWithout is the text of a recipe as a release has stored it that lacked some keys or sections.
func storedWithout(r *Recipe, keys ...string) string {
	return string(encode(r, "", func(key string, _ field) bool { return slices.Contains(keys, key) }))
}

// storedIn is the text of a recipe with an earlier version.
func storedIn(version int, r *Recipe, without ...string) string {
	old := *r
	old.Version = version
	return storedWithout(&old, without...)
}

func fileWith(t *testing.T, text string) string {
	return filepath.Join(writeRecipes(t, map[string]string{"recipe.yaml": text}), "recipe.yaml")
}

func TestAStoredRecipeGetsWhatItLacksAndKeepsItsText(t *testing.T) {
	text := storedIn(1, Default(), "version", "data.protocol", "eval.queries", "eval.prediction", "loss.second", "loss.third")
	stored := parse(t, text)
	require.Equal(t, 1, stored.Version)
	require.Equal(t, ProtocolHalves, stored.Data.Protocol)
	require.True(t, stored.WasLegacy())
	require.Equal(t, allQueries, stored.Eval.Queries)
	require.Equal(t, "nearest", stored.Eval.Prediction)
	require.Equal(t, text, string(stored.Canonical()))
	require.Equal(t, text, string(resume(t, stored, fileWith(t, "name: run")).Canonical()))
	require.Equal(t, text, string(resume(t, stored, fileWith(t, text)).Canonical()))
	require.Contains(t, string(resume(t, stored, fileWith(t, text), "eval.prediction=blend").Canonical()), "prediction: blend")

	rewritten := parse(t, strings.Replace(text, "data:\n", "data:\n  protocol: legacy\n", 1))
	require.Equal(t, stored.Hash(), rewritten.Hash())
	require.Contains(t, string(rewritten.Canonical()), "protocol: legacy")
}

func TestARepeatedRecipeIsANewRunWithItsStoredKeys(t *testing.T) {
	for text, isOlder := range map[string]bool{
		storedIn(1, Default(), "version", "data.protocol"): true,
		storedIn(11, Default(), "loss.group_classes"):      true,
		storedWithout(Default(), "eval.prediction"):        false,
	} {
		r, _, notes, err := Resolve(fileWith(t, text), nil, Facts{})
		require.NoError(t, err)
		require.Empty(t, r.Changes(parse(t, text)))
		require.False(t, r.HasOlderRules())
		require.Equal(t, storedWithout(r), string(r.Canonical()), "it stores all keys")
		require.Equal(t, isOlder, strings.Contains(strings.Join(notes, ""), "its result may differ"))
	}
}

func TestOnlyAStoredRunHasAnEarlierVersionOrProtocol(t *testing.T) {
	stored := fileWith(t, storedIn(9, Default()))
	for _, c := range []struct{ path, set, remedy string }{
		{fileWith(t, "version: 11"), "seed=1", "train the recipe.yaml of a run"},
		{"demo", "version=11", "train the recipe.yaml of a run"},
		{stored, "version=11", "train the recipe.yaml of a run"},
		{"demo", "data.protocol=legacy", "use halves"},
	} {
		for _, begun := range []*Recipe{nil, Default()} {
			_, _, _, err := Resolve(c.path, []string{c.set}, Facts{Begun: begun})
			require.ErrorContains(t, err, c.remedy, c.set)
		}
	}
	begun := parse(t, storedIn(11, Default(), "data.protocol"))
	require.Equal(t, begun.Hash(), resume(t, begun, fileWith(t, "version: 11"), "data.protocol=legacy").Hash(), "the command that began the run")
}

func TestTheFrozenVersionPinsNothing(t *testing.T) {
	r, _, notes, err := Resolve(fileWith(t, "version: 12"), nil, Facts{})
	require.NoError(t, err)
	require.Equal(t, Default(), r)
	require.Len(t, notes, 1)
	require.Contains(t, notes[0], "train a run's recipe.yaml")
}

func TestAStoredRecipeThatMixedAcrossShardsStillOpens(t *testing.T) {
	r := parse(t, "mix: {level: embed}\nbatch: {classes: 4, shards: 4}")
	r.Mix.Partners = "shard"
	text := storedIn(3, r)
	stored := parse(t, text)
	require.Equal(t, "batch", stored.Mix.Partners)
	require.Equal(t, text, string(stored.Canonical()))
	require.Equal(t, text, string(resume(t, stored, fileWith(t, "mix: {partners: shard}")).Canonical()), "the command that began the run")
	require.NoError(t, stored.WithSeed(2).Validate())
	require.Contains(t, string(stored.WithSeed(2).Canonical()), "partners: batch")
}

func TestARunGoesOnWithTheSearchThatItsReleaseHadLowered(t *testing.T) {
	const asked = "model: {head: residual, search: auto, norm: group}\nloss: {form: arcface}\nschedule: {name: cosine}"
	r := parse(t, asked)
	require.Equal(t, "auto", r.Model.Search)
	r.Model.Search = "whitening"
	older := parse(t, storedIn(7, r))
	require.Empty(t, resume(t, older, fileWith(t, asked)).Changes(older))
	require.NotEmpty(t, resume(t, r, fileWith(t, asked)).Changes(r), "the user has chosen the search of this run")
}

func TestACommandIsComparedWithTheScheduleThatItsBuiltInRecipeHad(t *testing.T) {
	const name = "sop/contrastive_xbm"
	r, err := Load(name, "schedule.name=step", "schedule.every_epochs=25")
	require.NoError(t, err)
	run := parse(t, storedIn(9, r))
	asked, _, _, err := Resolve(name, nil, Facts{Earlier: run})
	require.NoError(t, err)
	require.Empty(t, asked.Changes(run))
}

func TestACommandIsComparedWithTheDefaultsThatItsRunLacks(t *testing.T) {
	begun, err := Load("finetune", "seed=2", "eval.held_out=0", "loss.form=triplet", "mix.level=none")
	require.NoError(t, err)
	differing := func(text string) (keys []string) {
		run := parse(t, text)
		r, _, _, err := Resolve("finetune", []string{"mix.level=none"}, Facts{Earlier: run})
		require.NoError(t, err)
		for _, change := range r.Changes(run) {
			keys = append(keys, strings.Fields(change)[0])
		}
		return keys
	}
	require.Subset(t, differing(storedWithout(begun)), []string{"seed", "loss.form", "eval.held_out"})
	require.NotContains(t, differing(storedWithout(begun, "eval.held_out")), "eval.held_out")
	require.Contains(t, differing(storedWithout(begun, "eval.held_out")), "loss.form")
	require.Equal(t, []string{"seed"}, differing(storedIn(4, begun)))
}
