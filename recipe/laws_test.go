package recipe

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
)

// These are property tests of the resolver. A law is a property that must hold for every command:
//
//  1. Stating a value that the resolver has chosen changes nothing.
//  2. An override gives the same recipe as a file that extends the recipe by that setting.
//
// Each test draws scenes. A scene is a command: one of lawRecipes, with a few overrides from movers, in one of the worlds. A world is a
// made-up dataset and machine.

// world has what the resolver may ask about the dataset, the machine and the run of --from.
type world struct {
	name    string
	classes int
	images  int // images of each class
	aspect  float64
	pack    map[string]string
	gpus    bool
	from    string
}

func worlds() []world {
	return []world{
		{name: "photographs", classes: 500, images: 9, aspect: 1.3},
		{name: "few wide classes", classes: 11, images: 500, aspect: 3},
		{name: "a pack on GPUs", classes: 5000, images: 3, aspect: 1, gpus: true, pack: map[string]string{"data.store": "64", "data.decoder": "go", "data.exif_rotation": `"off"`}},
		{name: "small classes", classes: 900, images: 3, aspect: 1},
		{name: "from a fine-tuned run", classes: 40, images: 20, aspect: 2, from: "runs/tuned"},
		{name: "from a run from scratch", classes: 40, images: 20, aspect: 1, from: "runs/scratch"},
	}
}

// facts answers the resolver for a world. A model's name is one of two finished runs, or else a ResNet if it says so, or else a ViT.
func (w world) facts(t *testing.T) Facts {
	runs := map[string]*Recipe{
		"runs/tuned":   parse(t, `{model: {arch: resnet18, pretrained: a/resnet, pool: mean}, data: {size: 64, resize: 64, fit: squeeze, label: kind, protocol: known, augment: {flip: 0}}}`),
		"runs/scratch": parse(t, `{model: {arch: conv4, dim: 24, width: 16}, data: {size: 32, width: 16, pattern: "(.)"}}`),
	}
	return Facts{
		From: w.from,
		Model: func(name string) (*ModelFacts, error) {
			name = strings.TrimSuffix(name, "@1")
			m := &ModelFacts{Name: name + "@1", Hash: func() (string, error) { return "hash_of_" + filepath.Base(name), nil }}
			switch {
			case runs[name] != nil:
				m.Recipe, m.Checkpoint = runs[name], true
			case strings.Contains(name, "resnet"):
				m.Settings = map[string]string{"model.arch": "resnet18", "model.registers": "0", "model.positions": "antialiased"}
				m.Guess = func(string) (map[string]string, string) {
					return map[string]string{"data.size": "224", "data.resize": "236", "data.fit": "crop", "data.filter": "bicubic"}, "timm"
				}
			default:
				m.Settings = map[string]string{
					"model.arch": "vit_s14", "model.registers": "0", "model.positions": "plain", "data.size": "224", "data.resize": "256",
					"data.fit": "crop_down", "data.filter": "bicubic", "data.mean": "[0.5, 0.5, 0.5]", "data.std": "[0.5, 0.5, 0.5]",
				}
			}
			return m, nil
		},
		Settled:     func(name string) bool { return strings.HasSuffix(name, "@1") },
		WeightScale: func(*Recipe) float64 { return 0.1 },
		Parent:      func(*Recipe) (*Recipe, error) { return runs[w.from], nil },
		Images: func(*Recipe) (ImageFacts, error) {
			return ImageFacts{Path: "photos", Readable: true, JPEG: true, Pack: w.pack}, nil
		},
		AspectRatios: func(*Recipe) []float64 { return []float64{w.aspect} },
		ClassSizes: func(r *Recipe) ([]int, error) {
			sizes := slices.Repeat([]int{w.images}, w.classes)
			if r.Data.Protocol == ProtocolKnown {
				return sizes, nil
			}
			return sizes[:w.classes*3/4], nil
		},
		Turbo: func() bool { return true },
		GPU:   func(r *Recipe) (gpus, bf16 bool) { return w.gpus && r.Engine.Name != "onednn", true },
	}
}

// lawRecipes returns the paths of recipes that reach all rules.
func lawRecipes(t *testing.T) []string {
	dir := writeRecipes(t, map[string]string{
		"plain.yaml":   "name: plain",
		"own.yaml":     "model: {pretrained: a/resnet}\noptimizer: {lr: 1e-4}",
		"params.yaml":  "model: {pretrained: a/vit}\nloss: {params: {temperature: 0.2}}",
		"tuned.yaml":   tuned,
		"child.yaml":   "extends: tuned.yaml\nloss: {form: proxy_anchor}\nbatch: {shards: 4}\noptimizer: {ema_decay: 0.99}",
		"written.yaml": string(parseTuned(t, "batch.classes=32").Canonical()),
	})
	paths, err := filepath.Glob(dir + "/*.yaml")
	require.NoError(t, err)
	return append(paths, "finetune", "features", "icons", "oml", "sop/multi_similarity_metrix_feature", "cub/proxy_anchor_baseline")
}

// otherValues are values of keys for which the schema names none, or none that make rules apply.
func otherValues() map[string][]string {
	return map[string][]string{
		"schedule.milestones": {"[]", "[1.5, 4]"}, "schedule.milestone_steps": {"[]", "[30]"}, "loss.second.params": {"{}"}, "loss.third.params": {"{}"},
		"loss.third.form": {"none", "triplet"},

		"batch.sampler": {`""`},
		"version":       {"12"}, "name": {"other"}, "engine.used": {"xla"}, "data.path": {"elsewhere"}, "data.pattern": {`""`, `"(..)"`}, "data.label": {`""`, "kind", "colour"},
		"data.size": {"56", "112"}, "data.width": {"0", "56"}, "data.resize": {"256"}, "data.mean": {"[0, 0, 0]"}, "data.std": {"[1, 1, 1]"},
		"data.augment.scale": {"[0.5, 1]"}, "data.augment.ratio": {"[1, 1]"}, "data.synth.classes": {"100"},
		"model.arch": {"conv4", "resnet18", "vit_s14"}, "model.dim": {"24", "384", "512"}, "model.width": {"16", "64"}, "model.frozen": {"layer1"}, "model.cut": {"pool"},
		"model.pretrained": {`""`, "a/resnet", "a/vit", "runs/tuned"}, "model.parent": {`""`}, "model.registers": {"0", "4"},
		"loss.form": {"supcon", "multi_similarity", "nca", "arcface", "proxy_anchor"}, "loss.params": {"{}", "{margin: 0.3}", "{gamma: 40}", "{temperature: 0.2}"},
		"mix.hardest": {"0", "2"}, "batch.classes": {"4", "8", "12", "64", "256"}, "batch.images": {"2", "8"}, "batch.shards": {"0", "1", "2", "3", "8"}, "batch.micro": {"0", "16", "24"}, "batch.gpus": {"0", "3", "8"},
		"optimizer.lr": {"1e-5", "0.003"}, "optimizer.lr_batch_size": {"0", "32"}, "optimizer.betas": {"[0.9, 0.99]"}, "optimizer.average": {"0.99"},
		"schedule.min_lr": {"1e-6", "9e-5"}, "schedule.warmup_steps": {"0", "100", "500"}, "train.epochs": {"2", "7", "32"}, "train.steps": {"0", "200"}, "eval.recall": {"[1]"},
		"eval.held_out": {"0", "500"}, "eval.gallery": {"0", "500"}, "model.search_images": {"0", "500"},
		"memory.size": {"256"}, "memory.start_step": {"100"}, "semi.labelled": {"0.5"}, "semi.angle": {"30"}, "semi.unlabelled": {"0", "16"}, "workers": {"2", "8"},
	}
}

// candidates returns every key of a recipe, and some values to try for each.
func candidates() (keys []string, values map[string][]string) {
	values = otherValues()
	eachKey(Default(), "", func(key string, f field) {
		keys = append(keys, key)
		if values[key] != nil {
			return
		}
		switch f.value.(type) {
		case *string:
			for _, name := range f.schema()["enum"].([]string) {
				values[key] = append(values[key], encodeText(name))
			}
		case *float64:
			values[key] = []string{"0.5"}
		default:
			values[key] = []string{"2", "32"}
		}
	})
	return keys, values
}

// movers are overrides after which the rules choose other values for further keys.
func movers() []string {
	return strings.Fields(`batch.gpus=8 batch.gpus=3 batch.classes=64 batch.classes=256 batch.classes=4 batch.images=2 batch.micro=16 batch.shards=2 workers=8
		optimizer.lr=0.003 optimizer.name=sgd train.epochs=7 train.steps=200 schedule.name=step mix.level=feature mix.level=embed mix.level=random loss.form=nca loss.form=arcface
		loss.params.gamma=40 model.pretrained=a/resnet model.pretrained=runs/tuned model.batchnorm=live model.head=linear model.dim=24 model.features=cached
		data.size=56 data.width=56 data.fit=squeeze data.fit=auto data.protocol=new`)
}

// scene is the input of the resolver for one command, with the name of its world.
type scene struct {
	input
	path, world string
}

func (c scene) String() string { return fmt.Sprintf("%s %q on %s", c.path, c.set, c.world) }

// with adds an override.
func (c scene) with(setting string) scene {
	c.set = append(slices.Clone(c.set), setting)
	return c
}

// extended adds a file that has a setting, below the overrides.
func (c scene) extended(t *testing.T, setting string) scene {
	key, text, _ := strings.Cut(setting, "=")
	for _, name := range slices.Backward(strings.Split(key, ".")) {
		text = "{" + name + ": " + text + "}"
	}
	root, err := parseRecipe("extension.yaml", []byte(text))
	require.NoError(t, err)
	c.files = append(slices.Clone(c.files), layer{file: "extension.yaml", root: root})
	return c
}

// overrides reports whether the command sets a key, or a part of it.
func (c scene) overrides(key string) bool {
	return slices.ContainsFunc(c.set, func(setting string) bool { return strings.HasPrefix(setting, key) })
}

// outcome is the resolved recipe, or "refused".
func (c scene) outcome() string {
	r, err := c.recipe()
	if err != nil {
		return "refused"
	}
	return string(r.Canonical())
}

// lawRounds is 1. METRIX_LAW_ROUNDS=n in the environment draws n times as many commands.
func lawRounds() int {
	rounds := 1
	_, _ = fmt.Sscan(os.Getenv("METRIX_LAW_ROUNDS"), &rounds)
	return rounds
}

// scenes draws valid commands: each recipe in some worlds, with up to three overrides.
func scenes(t *testing.T, draw *random.Rand) (all []scene) {
	for _, path := range lawRecipes(t) {
		files, err := load(path)
		require.NoError(t, err)
		for range lawRounds() {
			w := worlds()[draw.IntN(len(worlds()))]
			c := scene{input{files: files, facts: w.facts(t)}, path, w.name}
			for range draw.IntN(4) {
				setting := movers()[draw.IntN(len(movers()))]
				key, _, _ := strings.Cut(setting, "=")
				if next := c.with(setting); !c.overrides(key) && next.outcome() != "refused" {
					c = next
				}
			}
			if c.outcome() != "refused" {
				all = append(all, c)
			}
		}
	}
	require.Greater(t, len(all), 7)
	return all
}

// Law 1. The keys and values are those that --explain prints, so they are accepted back, too.
func TestStatingAResolvedValueChangesNothing(t *testing.T) {
	t.Parallel()
	draw := random.Of(1, random.Init)
	for _, c := range scenes(t, draw) {
		s, err := c.resolve()
		require.NoError(t, err)
		want, some, all := string(s.Canonical()), c, c
		for _, o := range s.origins() {
			setting := o.Key + "=" + o.Value
			require.Equal(t, want, c.with(setting).outcome(), "%v, --set %s", c, setting)
			if o.From != "default" && !c.overrides(o.Key) {
				require.Equal(t, want, c.extended(t, setting).outcome(), "%v, a file with %s", c, setting)
			}
			if draw.IntN(2) == 0 {
				some = some.with(setting)
			}
			all = all.with(setting)
		}
		require.Equal(t, want, some.outcome(), "%v", some)
		require.Equal(t, want, all.outcome(), "%v, with every key", c)

		again := c
		again.set, again.facts.From = nil, ""
		root, err := parseRecipe("recipe.yaml", []byte(want))
		require.NoError(t, err)
		again.files = []layer{{file: "recipe.yaml", root: root}}
		require.Equal(t, want, again.outcome(), "%v, from its recipe.yaml", c)
	}
}

// Law 2, whatever other overrides the command has.
func TestAnOverrideEqualsAFileThatExtendsTheRecipe(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	draw := random.Of(2, random.Init)
	keys, values := candidates()
	accepted := map[string]bool{}
	for _, c := range scenes(t, draw) {
		for _, key := range keys {
			if c.overrides(key) {
				continue
			}
			setting := key + "=" + values[key][draw.IntN(len(values[key]))]
			want := c.with(setting).outcome()
			require.Equal(t, want, c.extended(t, setting).outcome(), "%v, %s", c, setting)
			accepted[key] = accepted[key] || want != "refused"
		}
	}
	refused := slices.DeleteFunc(keys, func(key string) bool { return accepted[key] })
	require.Empty(t, refused, "keys that were compared only as errors")
}

func TestANameOrAPathDecidesNothing(t *testing.T) {
	known := worlds()[1].facts(t)
	for _, name := range []string{"finetune", "features", "icons"} {
		text, err := readShipped(name)
		require.NoError(t, err)
		dir := writeRecipes(t, map[string]string{"copy.yaml": "# a copy\n" + string(text), "child.yaml": "extends: " + name})
		want, _, _, err := Resolve(name, nil, known)
		require.NoError(t, err)
		for _, path := range []string{"recipes/" + name + ".yaml", "../recipes/" + name + ".yaml", dir + "/copy.yaml", dir + "/child.yaml"} {
			got, _, _, err := Resolve(path, nil, known)
			require.NoError(t, err)
			require.Equal(t, want, got, path)
		}
	}
}

// A repeated command is the run that has begun, whatever the facts are by now. Another override takes effect, or the refusal names it.
func TestAResumedRunTakesAnOverrideOrRefusesItByName(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	draw := random.Of(3, random.Init)
	keys, values := candidates()
	for _, c := range scenes(t, draw) {
		begun, err := c.recipe()
		require.NoError(t, err)
		later := worlds()[draw.IntN(len(worlds()))].facts(t)
		later.Begun, later.From, later.ClassSizes = begun, c.facts.From, c.facts.ClassSizes // The counts stay the same, since the run has stored its split.
		c.facts = later
		require.Equal(t, string(begun.Canonical()), c.outcome(), "%v", c)

		for _, at := range draw.Perm(len(keys))[:50] {
			key := keys[at]
			value := values[key][draw.IntN(len(values[key]))]
			s, err := c.with(key + "=" + value).resolve()
			if err != nil {
				require.ErrorContains(t, err, "--set "+key+"=", "%v", c)
				continue
			}
			hindrances := strings.Join(s.Hindrances(begun), ", ")
			if hindrances != "" {
				require.Contains(t, hindrances, key+" is ", "%v, %s=%s", c, key, value)
				continue
			}
			asked := newResolution(Facts{})
			asked.assign(key, value, "test")
			told := s.notes()[key] != ""
			require.True(t, told || s.value(key) == asked.value(key) || key == "loss.params" || key == "model.pretrained" || key == "model.parent", "%v, %s=%s is ignored", c, key, value)
		}
	}
}

func TestARunResumesWithAModelThatFromHasReplaced(t *testing.T) {
	known, set := worlds()[4].facts(t), []string{"model.pretrained=a/resnet"}
	begun, _, _, err := Resolve("finetune", set, known)
	require.NoError(t, err)
	known.Begun = begun
	resumed, _, _, err := Resolve("finetune", set, known)
	require.NoError(t, err)
	require.Empty(t, Differences(begun, resumed))
}
