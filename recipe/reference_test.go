package recipe

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

var update = flag.Bool("update", false, "write docs/reference/recipe.md and docs/recipe.schema.json anew")

var namedPage = regexp.MustCompile(`docs/([a-z/-]+\.md)`)

// valuesColumn drops the words that the heading of the column says already.
var valuesColumn = strings.NewReplacer("one of ", "", "a whole number from ", "integer, ", "a number from ", "", "a number ", "")

const head = `# The keys of a recipe

A recipe is a YAML configuration file, such as recipes/demo.yaml. A key that it does not set has the default below, or a
[dependent default](#dependent-defaults). [How a recipe is resolved](../guides/recipes.md) explains extends, --set and --explain.
The backbone is the network before the head, and keys call it the trunk.
` + "`metrix help recipe KEY`" + ` explains a key or a section, also those of a program that [extends](../guides/extending.md) metrix.

**Editors** with a YAML language server (VS Code, Neovim, JetBrains and others) complete and check recipes with the
schema [recipe.schema.json](../recipe.schema.json), if the recipe names it in its first line:

    # yaml-language-server: $schema=../docs/recipe.schema.json

` + "`metrix help recipe --schema`" + ` prints it.

This file and the schema are generated from the code by go test ./recipe -run TestReference -update
`

// requireWritten compares a file in docs with what the code says.
func requireWritten(t *testing.T, name string, want []byte) {
	t.Helper()
	file := filepath.Join("..", "docs", name)
	if *update {
		require.NoError(t, os.WriteFile(file, want, 0o644))
	}
	got, err := os.ReadFile(file)
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, got), "docs/%s is not what the code says; go test ./recipe -run TestReference -update writes it anew", name)
}

// writeBuiltInDefaults lists the keys in which the recipes of metrix train FOLDER differ from the defaults.
func writeBuiltInDefaults(t *testing.T, b *bytes.Buffer) {
	features, err := Load("features")
	require.NoError(t, err)
	finetune, err := Load("finetune")
	require.NoError(t, err)
	b.WriteString("\n## The usual recipes\n\nThe defaults are for training from scratch. These recipes differ, and take the architecture and the preprocessing from their model.\n")
	b.WriteString("Many classes or another batch size [change more defaults](#dependent-defaults).\n")
	b.WriteString("\n| key | default | `features` | `finetune` |\n|---|---|---|---|\n")
	for _, row := range Differences(Default(), features, finetune) {
		switch {
		case regexp.MustCompile(`^(name|batch\.shards|model\.dim|mix\..*)$`).MatchString(row[0]):
		case row[0] == "optimizer.trunk_lr_scale": // the recipes were loaded without their model
			fmt.Fprintf(b, "| `%s` | `%s` | unused | [depends on the model](../guides/finetune.md#the-backbones-learning-rate) |\n", row[0], row[1])
		case row[0] == "model.features": // "keep" is how a run stores the value "cached"
			fmt.Fprintf(b, "| `%s` |\n", strings.ReplaceAll(strings.Join(row, "` | `"), "keep", "cached"))
		default:
			fmt.Fprintf(b, "| `%s` |\n", strings.Join(row, "` | `"))
		}
	}
	b.WriteString("\n## The top level\n")
}

// repeatsDefault reports whether a rule only gives its key the default that the key's own row has.
func repeatsDefault(d Dependent) bool {
	for _, s := range Reference() {
		for _, k := range s.Keys {
			if k.Path == d.Key {
				return d.When == always && strings.Trim(d.Default, "`") == k.Default
			}
		}
	}
	return false
}

// Every key is explained, and docs/reference/recipe.md says the same.
func TestReference(t *testing.T) {
	var b bytes.Buffer
	b.WriteString(head)
	writeBuiltInDefaults(t, &b)
	for _, s := range Reference() {
		var keys []string
		for _, k := range s.Keys {
			keys = append(keys, "`"+k.Path+"`")
		}
		if s.Path == "loss.third" {
			fmt.Fprintf(&b, "\nA third loss has the same keys: %s.\n", strings.Join(keys, ", "))
			continue
		}
		if level, ok := strings.CutPrefix(s.Path, "mix."); ok {
			fmt.Fprintf(&b, "\nAt the level `%s`: %s.\n", level, strings.Join(keys, ", "))
			continue
		}
		if s.Path != "" {
			fmt.Fprintf(&b, "\n## %s\n\n%s\n", s.Path, s.Meaning)
		}
		b.WriteString("\n| key | default | meaning | values |\n|---|---|---|---|\n")
		for _, k := range s.Keys {
			require.NotEmpty(t, k.Meaning, "%s has no comment", k.Path)
			meaning := namedPage.ReplaceAllString(k.Meaning, "[$1](../$1)")
			fmt.Fprintf(&b, "| `%s` | `%s` | %s | %s |\n", k.Path, k.Default, meaning, valuesColumn.Replace(k.Values))
		}
	}
	b.WriteString("\n## Dependent defaults\n\nThese are the [rules](../guides/recipes.md#the-rules), in the order in which they are applied. Of several rows for a key, the last that applies holds.\n")
	b.WriteString("\n| key | default | if |\n|---|---|---|\n")
	var keys []string // the keys of consecutive rules that share a row
	rules := slices.DeleteFunc(Dependents(), repeatsDefault)
	for i, d := range rules {
		keys = append(keys, "`"+d.Key+"`")
		if i+1 < len(rules) && rules[i+1].Default == d.Default && rules[i+1].When == d.When {
			continue
		}
		when := d.When
		if i >= len(keys) && rules[i-len(keys)].When == when && when != always {
			when = "the same"
		}
		fmt.Fprintf(&b, "| %s | %s | %s |\n", strings.Join(keys, ", "), d.Default, when)
		keys = nil
	}
	requireWritten(t, "reference/recipe.md", b.Bytes())
}

func TestExplain(t *testing.T) {
	for path, keys := range map[string]int{"optimizer.lr": 1, "optimizer": 14, "mix.embed": 5, "mix": 25} {
		found, err := Explain(path)
		require.NoError(t, err)
		n := 0
		for _, s := range found {
			n += len(s.Keys)
		}
		require.Equal(t, keys, n, path)
	}
	_, err := Explain("optimizer.lrr")
	require.EqualError(t, err, "a recipe has no key optimizer.lrr (did you mean optimizer.lr?); metrix help recipe lists all keys")
}

// The schema accepts every recipe of the project, also the recipes that are only extended, and refuses what Parse refuses.
func TestReferenceSchema(t *testing.T) {
	text, err := Schema()
	require.NoError(t, err)
	requireWritten(t, "recipe.schema.json", text)
	object, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	require.NoError(t, err)
	c := jsonschema.NewCompiler()
	require.NoError(t, c.AddResource("recipe.json", object))
	s, err := c.Compile("recipe.json")
	require.NoError(t, err)
	validate := func(src []byte) error {
		var recipe any
		require.NoError(t, yaml.Unmarshal(src, &recipe))
		return s.Validate(recipe)
	}

	bases, err := filepath.Glob("../recipes/base/*.yaml")
	require.NoError(t, err)
	for _, path := range append(bases, shipped(t)...) {
		src, err := os.ReadFile(filepath.Join("..", strings.TrimPrefix(path, "../")))
		require.NoError(t, err)
		require.NoError(t, validate(src), path)
	}
	require.NoError(t, validate(Default().Canonical()))
	for _, wrong := range []string{
		"optimizer: {lrr: 1}", "optimizer: {lr: 0}", "optimizer: {lr: fast}", "optimizer: {betas: [0.9]}", "loss: {form: nothing}",
		"loss: {params: {margin: much}}", "model: {width: 12}", "train: {steps: 1.5}", "eval: {recall: [0]}", "name: a b", "data: 3",
	} {
		require.Error(t, validate([]byte(wrong)), wrong)
		_, err := Parse("wrong.yaml", []byte(wrong), nil)
		require.Error(t, err, wrong)
	}
}
