package recipe

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipes"
)

// originsOf resolves the text of a recipe, as the file r.yaml.
func originsOf(t *testing.T, text string, set ...string) []Origin {
	t.Helper()
	root, err := parseRecipe("r.yaml", []byte(text))
	require.NoError(t, err)
	s, err := input{files: []layer{fileLayer("r.yaml", root, []byte(text))}, set: set}.resolve()
	require.NoError(t, err)
	return s.origins()
}

func notesIn(origins []Origin) (found []string) {
	for _, o := range origins {
		if o.Note != "" {
			found = append(found, o.Note)
		}
	}
	return found
}

func notesOf(t *testing.T, text string, set ...string) []string {
	t.Helper()
	return notesIn(originsOf(t, text, set...))
}

func TestKeysWithoutEffectAreNamed(t *testing.T) {
	for _, c := range [][2]string{ // the override that is in vain, and what makes it so
		{"optimizer.momentum=0.5", ""},
		{"optimizer.betas=[0.5,0.5]", "optimizer.name=sgd"},
		{"optimizer.proxy_lr_scale=3", ""},
		{"optimizer.lr_scaling=linear", ""},
		{"optimizer.layer_decay=0.5", "model.features=cached"},
		{"schedule.factor=0.5", "schedule.name=cosine"},
		{"schedule.min_lr=1e-6", "schedule.name=step"},
		{"schedule.warmup_limit_epochs=2", ""},
		{"train.epochs=3", "train.steps=10"},
		{"train.patience=3", "train.eval_every_epochs=0"},
		{"memory.start_step=3", ""},
		{"model.batchnorm=frozen", ""},
		{"data.augment.magnitude=3", ""},
		{"data.augment.flip=0.1", "model.features=cached"},
		{"semi.weight=2", ""},
		{"semi.least=3", ""},
		{"semi.angle=30", "semi.labelled=0.5 semi.unlabelled=16 semi.form=triplet"},
		{"mix.weight=1", ""},
		{"mix.weight=1", "mix.level=embed mix.embed.weight=2"},
		{"mix.input.alpha=1", "mix.level=embed"},
		{"mix.wire=bfloat16", "mix.level=input"},
		{"mix.images=fetch", "mix.level=feature"},
		{"mix.memory=yes", "mix.level=feature memory.size=128"},
		{"mix.partners=shard", "mix.level=embed loss.form=arcface"},
		{"mix.hardest=2", "loss.form=recall_at_k mix.level=embed mix.pairs=same_class mix.weight=1"},
	} {
		key, _, _ := strings.Cut(c[0], "=")
		found := notesOf(t, "seed: 1", append(strings.Fields(c[1]), c[0])...)
		require.Len(t, found, 1, c)
		require.True(t, strings.HasPrefix(found[0], key+" has no effect, since "), found[0])
	}
	require.Equal(t, []string{"schedule.factor has no effect, since schedule.name is cosine, not step or multistep"},
		notesOf(t, "schedule: {name: cosine, factor: 0.5}"))
}

func TestSemihardMiningBesideHardMiningIsNamed(t *testing.T) {
	advice := func(text string) []string {
		r, err := Parse("r.yaml", []byte(text), nil)
		require.NoError(t, err)
		return r.Advice()
	}
	require.Contains(t, advice("loss: {form: triplet, params: {hard: 1, semihard: 1}}"),
		"loss.params.semihard has no effect, since loss.params.hard is 1")
	require.Contains(t, advice("loss: {second: {form: triplet, params: {hard: 1, semihard: 1}}}"),
		"loss.second.params.semihard has no effect, since loss.second.params.hard is 1")
	require.NotContains(t, strings.Join(advice("loss: {form: triplet, params: {semihard: 1}}"), ""), "semihard")
}

func TestKeysThatWereTurnedOffOnPurposeAreNotNamed(t *testing.T) {
	const mixed = "mix: {level: embed, weight: 1, partners: shard}\nbatch: {shards: 2}"
	require.Empty(t, notesOf(t, mixed))
	require.Empty(t, notesOf(t, mixed, "mix.level=none"))
	without, err := Parse("r.yaml", []byte(mixed), []string{"mix.level=none"})
	require.NoError(t, err)
	require.Empty(t, notesOf(t, string(without.Canonical())))
	for _, name := range recipes.Names() {
		_, origins, _, err := Resolve(name, nil, Facts{})
		require.NoError(t, err)
		require.Empty(t, notesIn(origins), name)
	}
}

func TestEmbeddingMixupNeedsAPartnerInTheShard(t *testing.T) {
	_, err := Parse("r.yaml", []byte("mix: {level: embed, partners: shard}"), nil)
	require.ErrorContains(t, err, "lower batch.shards")
}

// A value in a file that defeats the scaling is named once, and the advised override ends the note.
func TestValuesThatDefeatScalingAreNamed(t *testing.T) {
	const large = "batch: {classes: 256}\n"
	for key, c := range map[string][2]string{
		"optimizer.lr_batch_size": {"optimizer: {lr_batch_size: 0}", "batch.classes=256"},
		"optimizer.lr_scaling":    {"optimizer: {lr_scaling: none}", "batch.classes=256"},
		"train.steps":             {"train: {steps: 1600}", "batch.classes=256"},
		"optimizer.betas":         {large + "optimizer: {lr_batch_size: 64, betas: [0.9, 0.999]}"},
		"schedule.warmup_steps":   {large + "optimizer: {lr_batch_size: 64}\nschedule: {warmup_steps: 0}"},
		"mix.per":                 {large + "optimizer: {lr_batch_size: 64}\nmix: {level: embed, per: step}"},
	} {
		found := notesOf(t, c[0], strings.Fields(c[1])...)
		require.Len(t, found, 1, key)
		require.Contains(t, found[0], "the recipe file sets "+key)
		_, remedy, _ := strings.Cut(found[0], "--set ")
		require.Empty(t, notesOf(t, c[0], append(strings.Fields(c[1]), strings.Fields(remedy)[0])...), key)
	}
	require.Empty(t, notesOf(t, tuned, "batch.classes=256"))
	require.Contains(t, notesOf(t, tuned, "batch.classes=256", "optimizer.lr=0.01")[0], "is scaled to 0.04 for 1024; --set optimizer.lr_scaling=none")
}

func TestGuessesAreNotedUnlessTheRecipeReplacesThem(t *testing.T) {
	guesses := func(set ...string) (notes string) {
		_, origins, _, err := Resolve("finetune", append(set, "model.pretrained=a/resnet"), worlds()[0].facts(t))
		require.NoError(t, err)
		for _, o := range origins {
			if strings.Contains(o.Note, "guessing") {
				notes += o.Note
			}
		}
		return notes
	}
	require.Contains(t, guesses("data.size=112"), "guessing as for timm: data.filter=bicubic data.fit=crop data.resize=118")
	require.Empty(t, guesses("data.size=112", "data.resize=112", "data.fit=crop", "data.filter=exact"))
}

func TestNormSoftmaxSaysThatItsProxiesDoNotFollowTheDimensions(t *testing.T) {
	noted := func(set ...string) string {
		_, origins, _, err := Resolve("sop/normsoftmax", set, Facts{})
		require.NoError(t, err)
		return strings.Join(notesIn(origins), "\n")
	}
	require.NotContains(t, noted(), "proxy_std")
	require.Contains(t, noted("model.arch=resnet18"), "for 512, it has --set loss.proxy_std=0.02552")
	require.NotContains(t, noted("model.arch=resnet18", "loss.proxy_std=0.02552"), "proxy_std")
}
