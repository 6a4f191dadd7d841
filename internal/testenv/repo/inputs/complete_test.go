package inputs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/recipe"
)

// withoutTrial are the functions that need none, by the reason.
func withoutTrial() map[string]string {
	return map[string]string{
		"the command checks the options":         "app.Train",
		"they take a recipe, which is checked":   "recipe.LoadWith recipe.ParseWith recipe.Resolve recipe.FitGPUs",
		"it returns the errors of what it calls": "dataset.Persistently",
	}
}

// readsOnly matches the parameters of functions that read files or text. Their packages' tests and fuzz targets cover them.
var readsOnly = regexp.MustCompile(`^(context\.Context|io\.Reader|int64|(\.\.\.|\[\])?(string|byte))$`)

func TestEveryPublicFunctionThatReturnsAnErrorHasATrial(t *testing.T) {
	listed := strings.Fields(strings.Join(slices.Concat(slices.Collect(maps.Keys(entries())), slices.Collect(maps.Values(withoutTrial()))), " "))
	found := map[string]bool{} // a function may have a file for each platform
	for _, path := range publicFiles(t) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if ok && f.Recv == nil && f.Name.IsExported() && needsTrial(f.Type) {
				name := file.Name.Name + "." + f.Name.Name
				found[name] = true
				assert.True(t, slices.Contains(listed, name), "%s can return an error; check its input, and add it to entries", name)
			}
		}
	}
	assert.Equal(t, len(listed), len(found), "a listed function is gone, or only reads")
}

// publicFiles lists the sources of the public packages, which are those with documented names.
func publicFiles(t *testing.T) (all []string) {
	documented, err := os.ReadFile("../testdata/documented.txt")
	require.NoError(t, err)
	folders := map[string]bool{}
	for line := range strings.Lines(string(documented)) {
		folders[strings.Fields(line)[0]] = true
	}
	for folder := range folders {
		files, err := filepath.Glob("../../../../" + folder + "/*.go")
		require.NoError(t, err)
		all = append(all, files...)
	}
	return slices.DeleteFunc(all, func(path string) bool { return strings.HasSuffix(path, "_test.go") })
}

func needsTrial(f *ast.FuncType) bool {
	if f.Results == nil || types.ExprString(f.Results.List[len(f.Results.List)-1].Type) != "error" {
		return false
	}
	return slices.ContainsFunc(f.Params.List, func(p *ast.Field) bool { return !readsOnly.MatchString(types.ExprString(p.Type)) })
}

func TestAMixThatWouldBeAnotherMethodIsRefused(t *testing.T) {
	batch := metrix.Batch{Embeddings: unitRows(6), Labels: labels(), Dim: 4}
	with := func(change func(*metrix.MixConfig)) metrix.MixConfig {
		c := metrix.PaperMix(metrix.LevelEmbed)
		change(&c)
		return c
	}
	for _, c := range []struct {
		form, want string
		mix        metrix.MixConfig
	}{
		{"contrastive", "no Rows", metrix.PaperMix(metrix.LevelFeature)},
		{"contrastive", "no Rows", metrix.PaperMix(metrix.LevelInput)},
		{"contrastive", "Alpha", with(func(c *metrix.MixConfig) { c.Alpha = 0 })},
		{"contrastive", "Alpha", with(func(c *metrix.MixConfig) { c.Alpha, c.Per = 0, "class" })},
		{"contrastive", "Alpha", with(func(c *metrix.MixConfig) { c.Alpha, c.Per = 0, "pair" })},
		{"contrastive", "weight is -1", with(func(c *metrix.MixConfig) { c.Weight = -1 })},
		{"contrastive", "belongs to loss form recall_at_k", with(func(c *metrix.MixConfig) { c.Pairs = "same_class" })},
		{"triplet", "a row that is both", metrix.PaperMix(metrix.LevelEmbed)},
	} {
		loss := must(metrix.New(must(metrix.NewForm(c.form, nil)), 1))
		_, err := loss.Evaluate(metrix.Gradient{}, batch, metrix.DrawBatchMix(c.mix, 1, 0, batch.Labels), 0, 6)
		assert.ErrorContains(t, err, c.want, "%+v", c.mix)
	}
}

func TestZeroValuesThatWorkAreAccepted(t *testing.T) {
	form, batch := must(metrix.NewForm("contrastive", nil)), metrix.Batch{Embeddings: unitRows(6), Labels: labels(), Dim: 4}
	for _, c := range []metrix.MixConfig{{}, {Level: metrix.LevelEmbed}, {Level: metrix.LevelFeature}, {Weight: 0.4, Alpha: 2}} {
		assert.NoError(t, metrix.CheckMix(form, c, 2), "%+v", c)
		v, err := must(metrix.New(form, 0)).Evaluate(metrix.Gradient{}, batch, metrix.DrawMix(c, 1, 0), 0, 6)
		assert.NoError(t, err, "%+v", c)
		assert.Equal(t, c.Weight > 0, v.Mixed != 0, "%+v", c)
	}
}

func TestPaperMixIsThatOfThePapersRecipes(t *testing.T) {
	for _, level := range []string{metrix.LevelInput, metrix.LevelFeature, metrix.LevelEmbed} {
		r, err := recipe.Load("../../../../recipes/sop/multi_similarity_metrix_" + level + ".yaml")
		require.NoError(t, err)
		assert.Equal(t, r.Mix.Config().At(level), metrix.PaperMix(level).At(level))
		assert.Equal(t, r.Mix.Config().At(level), metrix.PaperMix(metrix.LevelRandom).At(level))
	}
}
