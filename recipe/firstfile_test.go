package recipe

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
)

// inFirstFile writes settings into the first file.
func (c scene) inFirstFile(t *testing.T, settings ...string) scene {
	root := c.files[0].root
	for _, setting := range settings {
		l, err := override(setting)
		require.NoError(t, err)
		root = mergeNodes(root, l.root)
	}
	c.files = slices.Clone(c.files)
	c.files[0] = layer{file: "first.yaml", root: root}
	c.path += " with " + strings.Join(settings, " ")
	return c
}

// mergeNodes returns a mapping with the keys of two. The second has a single key at each level, or is a value.
func mergeNodes(a, b *yaml.Node) *yaml.Node {
	if a.Kind != yaml.MappingNode || b.Kind != yaml.MappingNode || len(b.Content) != 2 {
		return b
	}
	merged := &yaml.Node{Kind: yaml.MappingNode, Content: slices.Clone(a.Content)}
	for i := 0; i < len(merged.Content); i += 2 {
		if merged.Content[i].Value == b.Content[0].Value {
			merged.Content[i+1] = mergeNodes(merged.Content[i+1], b.Content[1])
			return merged
		}
	}
	merged.Content = append(merged.Content, b.Content...)
	return merged
}

// sceneOf is the last of some files in a world.
func sceneOf(t *testing.T, w world, files map[string]string, last string) scene {
	loaded, err := load(filepath.Join(writeRecipes(t, files), last))
	require.NoError(t, err)
	return scene{input{files: loaded, facts: w.facts(t)}, files[last], w.name}
}

// ownFiles draws recipes that extend no other: each of a few in every world, with up to two more keys.
func ownFiles(t *testing.T, draw *random.Rand) (all []scene) {
	texts := []string{"name: plain", "model: {pretrained: a/vit}", "model: {pretrained: a/resnet, features: cached}", "model: {pretrained: a/vit, features: cached, search: auto}"}
	for _, text := range texts {
		for _, w := range worlds() {
			for range lawRounds() {
				c := sceneOf(t, w, map[string]string{"own.yaml": text}, "own.yaml")
				for range draw.IntN(3) {
					next := c.inFirstFile(t, movers()[draw.IntN(len(movers()))])
					if next.outcome() != "refused" {
						c = next
					}
				}
				if c.outcome() != "refused" {
					all = append(all, c)
				}
			}
		}
	}
	require.Greater(t, len(all), 15)
	return all
}

// unstated returns the resolved values of the keys that no layer sets, as settings. decided has the keys that rules have
// decided, and constant has the others.
func (c scene) unstated(t *testing.T) (decided, constant []string) {
	s, err := c.resolve()
	require.NoError(t, err)
	eachKey(s.Recipe, "", func(key string, f field) {
		setting := key + "=" + f.shownValue()
		switch {
		case s.stated(key), s.isAuto(key):
		case strings.HasPrefix(key, "batch."), s.ruleOrigins[key] != "" && strings.Count(key, ".") == 1:
			decided = append(decided, setting)
		default:
			constant = append(constant, setting)
		}
	})
	return decided, constant
}

// Law 1 in the user's only file: for single keys, for pairs, and for many.
func TestStatingResolvedValuesInTheFirstFileChangesNothing(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	draw := random.Of(4, random.Init)
	for _, c := range ownFiles(t, draw) {
		want := c.outcome()
		decided, constant := c.unstated(t)
		trials := [][]string{decided, constant}
		for _, setting := range decided {
			trials = append(trials, []string{setting}, []string{setting, decided[draw.IntN(len(decided))]})
		}
		trials = append(trials, slices.DeleteFunc(slices.Concat(decided, constant), func(string) bool { return draw.IntN(2) == 0 }))
		for _, settings := range trials {
			stated := c.inFirstFile(t, settings...)
			require.Equal(t, want, stated.outcome(), "%v", stated)
		}
	}
}

// Law 1 below extensions that change the batch: the first file takes the scaled values together with the batch that they are for.
func TestScaledValuesAreNotScaledAgainBesideTheirBatch(t *testing.T) {
	t.Parallel()
	texts := []string{strings.Replace(tuned, "ema_decay", "average", 1), "model: {pretrained: a/vit}", "batch: {classes: 64, micro: 32}\noptimizer: {lr_batch_size: 16, average: 0.99}"}
	for _, text := range texts {
		for _, w := range worlds()[:5] { // the images of the last are too small for a ResNet
			own := sceneOf(t, w, map[string]string{"own.yaml": text}, "own.yaml")
			for _, c := range []scene{own, own.with("batch.classes=32"), own.with("batch.classes=4"), own.extended(t, "batch.images=8")} {
				s, err := c.resolve()
				require.NoError(t, err, "%v", c)
				settings := s.Settings("batch.classes", "batch.images", "optimizer.lr_batch_size")
				for _, rule := range s.rules() {
					if rule.change == scaledToBatch || rule.change == fittedToData {
						settings = append(settings, s.Settings(rule.keys()...)...)
					}
				}
				stated := c.inFirstFile(t, settings...)
				require.Equal(t, string(s.Canonical()), stated.outcome(), "%v", stated)
			}
		}
	}
}

// The batch from which an override is scaled is the same whether the first file states it or has it by default.
func TestStatingTheDefaultBatchDoesNotMoveTheScaling(t *testing.T) {
	c := sceneOf(t, worlds()[3], map[string]string{"own.yaml": "model: {pretrained: a/vit}\nbatch: {shards: 4}\noptimizer: {betas: [0.95, 0.999]}"}, "own.yaml")
	for _, setting := range []string{"batch.classes=128", "batch.classes=16"} {
		for _, stated := range [][]string{{"batch.images=2"}, {"batch.classes=32", "batch.images=2"}} {
			require.Equal(t, c.with(setting).outcome(), c.inFirstFile(t, stated...).with(setting).outcome(), "%s above %s", setting, stated)
		}
	}

	scaled := c.inFirstFile(t, "batch.images=2").with("batch.classes=128")
	begun, err := scaled.recipe()
	require.NoError(t, err)
	require.Equal(t, 64, begun.Optimizer.LRBatchSize)
	scaled.facts.Begun = begun
	require.Equal(t, string(begun.Canonical()), scaled.outcome(), "resumed")
}

// Law 2 for two keys in one file.
func TestTwoOverridesEqualAFileWithBothKeys(t *testing.T) {
	t.Parallel()
	draw := random.Of(5, random.Init)
	settings := append(movers(), "loss.form=multi_similarity", "loss.form=supcon", "loss.form=contrastive", "loss.params.margin=0.3", "loss.params.temperature=0.3")
	var pairs [][2]string // settings of a loss and of a parameter, in both orders
	for _, form := range settings {
		for _, param := range settings {
			if strings.HasPrefix(form, "loss.form") && strings.HasPrefix(param, "loss.params") {
				pairs = append(pairs, [2]string{form, param}, [2]string{param, form})
			}
		}
	}
	for _, text := range []string{"loss: {params: {beta: 3, gamma: 40}}", "model: {pretrained: a/vit}\nloss: {params: {temperature: 0.2}}", tuned} {
		for _, w := range worlds() {
			c := sceneOf(t, w, map[string]string{"own.yaml": text}, "own.yaml")
			for range 12 * lawRounds() {
				pair := [2]string{settings[draw.IntN(len(settings))], settings[draw.IntN(len(settings))]}
				if draw.IntN(2) == 0 {
					pair = pairs[draw.IntN(len(pairs))]
				}
				file := c.extended(t, pair[0])
				second, err := override(pair[1])
				require.NoError(t, err)
				file.files[1].root = mergeNodes(file.files[1].root, second.root)
				require.Equal(t, c.with(pair[0]).with(pair[1]).outcome(), file.outcome(), "%v, %s", c, pair)
			}
		}
	}
}

func TestNamingTheCurrentLossKeepsItsParameters(t *testing.T) {
	c := sceneOf(t, worlds()[0], map[string]string{
		"base.yaml":  "loss: {params: {beta: 3, gamma: 40}}",
		"child.yaml": "extends: base.yaml\nloss: {form: multi_similarity, params: {margin: 0.3}}",
	}, "child.yaml")
	r, err := c.recipe()
	require.NoError(t, err)
	require.Equal(t, map[string]float64{"beta": 3, "gamma": 40, "margin": 0.3}, r.Loss.Params)
}

// The comment above the table of rules.
func TestRulesAskAboutTheLayersOnlyThroughTheirQueries(t *testing.T) {
	files, err := filepath.Glob("*rules.go")
	require.NoError(t, err)
	ofLayers := []string{
		"stated", "statedBy", "inBase", "statements", "auto", "params", "baseKeys", "layerCount", "overridesResize", "filesRows",
		"baseHasAllKeys", "baseIsStored", "pinned",
	}
	for _, name := range append(files, "scaling.go", "modeltable.go", "batchtable.go", "trainingtable.go") {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			if selector, ok := n.(*ast.SelectorExpr); ok {
				require.NotContains(t, ofLayers, selector.Sel.Name, name)
			}
			return true
		})
	}
}
