package huggingface

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"encoding/json"
	"path/filepath"
	"strconv"
	"strings"
	"text/template"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

//go:embed card.md.tmpl
var cardTemplate string

// card returns the model card: how to use the model, and what its checkpoint and its run say about it.
func card(ctx context.Context, n *trained.Network, t *timmModel) ([]byte, error) {
	r := n.Recipe
	// facts has the values that card.md.tmpl reads.
	facts := map[string]any{
		"Network": n, "Architecture": t.architecture, "Timm": t.minVersion, "Notes": differences(r),
		"Processor": r.Data.Fit == dataset.FitCropDown, "Rotates": r.Data.ExifRotation != dataset.RotationOff, "Preprocessing": trained.Preprocessing(&r.Data),
		"Classes": len(trained.ClassesOf(n.Manifest)), "Base": "", "Threshold": "",
	}
	// The head also takes the means of inner blocks, so the folder has model code, and timm's architecture is only the backbone.
	if t.innerFeatures > 0 {
		facts["Architecture"] = t.args["backbone"]
		facts["Code"] = timmCodeFile
	}
	// The card names a base model only if that is on the Hub, and not a local folder with such a name.
	if name, ok := hub.Parse(r.Model.Pretrained); ok && pretrained.Shared(r.Model.Pretrained) && name.Revision != "" {
		facts["Base"] = name.Repo
	}
	if threshold := n.Threshold(); threshold != nil {
		facts["Threshold"] = strconv.FormatFloat(*threshold, 'f', 3, 64)
	}
	if !n.Published { // The model is a run's checkpoint, and neither a pretrained model nor an export.
		hash, err := parameterHash(n)
		if err != nil {
			return nil, err
		}
		facts["Hash"] = hash
		facts["Scores"], facts["ScoresOf"] = scores(ctx, n)
	}
	page, err := template.New("card").Funcs(template.FuncMap{"code": code, "join": strings.Join}).Parse(cardTemplate)
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	err = page.Execute(&text, facts)
	return text.Bytes(), err
}

// code indents a text, so that Markdown takes all of it as code.
func code(text string) string {
	return "    " + strings.NewReplacer("\n", "\n    ", "\r", " ").Replace(strings.TrimSpace(text))
}

// parameterHash returns the checkpoint's parameter hash as result.json defines it: the SHA-256 of parameters and proxies.
func parameterHash(n *trained.Network) (string, error) {
	network, err := n.Recipe.NewNetwork()
	if err != nil {
		return "", err
	}
	_, files, err := checkpoint.Load(n.Path)
	if err != nil {
		return "", err
	}
	byName := map[string][]float32{}
	for _, t := range files[rundir.ModelFile] {
		byName[t.Name] = t.Data
	}
	sum := sha256.New()
	for _, p := range network.Params {
		sum.Write(dtype.Bytes(byName[p.Name]))
	}
	sum.Write(dtype.Bytes(byName["proxies"]))
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// scores returns a table of scores in percent, and a text that says what was scored. A refitted model was scored on its
// training images, so the scores of the run before the refit are used instead.
func scores(ctx context.Context, n *trained.Network) (table [][]string, explanation string) {
	// A checkpoint lies two levels below its run's output folder. The output folder of a refit lies in that of its run.
	runFolder := filepath.Dir(filepath.Dir(n.Path))
	isRefit := runFolder == rundir.Refit(filepath.Dir(runFolder))
	if isRefit {
		runFolder = filepath.Dir(runFolder)
	}
	// The run's report describes this checkpoint only if it is the run's best one or its refit. Otherwise the checkpoint's own
	// metrics are used below.
	isBest := n.Path == filepath.Join(rundir.Best(runFolder), filepath.Base(n.Path))
	run, err := report.Read(ctx, "", runFolder)
	isTestSeen := err == nil && run.Result().IsTestSeen()
	if err == nil && (isRefit || isBest) {
		run.Name = report.Title(run.Recipe)
		run.HideCalibrationPaths()
		scores, sentences := report.AllScores([]report.StoredRun{run}, output.ScriptTerms)
		table = scores.Cells()
		explanation = strings.ReplaceAll(strings.Join(sentences, "\n\n"), "<", "&lt;")
		if isRefit || run.RefitsHead() {
			explanation += "\n\nWhere images were held out, the exported model was then refitted on all of them."
		}
	}
	if len(table) == 0 && !isTestSeen { // Otherwise the checkpoint's own scores are of images that the model has seen.
		var own retrieval.Metrics
		if err := json.Unmarshal(n.Manifest.Metrics, &own); err == nil {
			table = [][]string{report.Header(own), report.Scores("this checkpoint", own)}
			explanation = describeOwnScores(n.Recipe)
		}
	}
	return table, cmp.Or(explanation, "The checkpoint was not evaluated; `metrix eval` scores it.")
}

// describeOwnScores says which images a checkpoint's own scores were measured on, and whether the scores are optimistic.
func describeOwnScores(r *recipe.Recipe) string {
	// SelectsOnTest is asked whether the test images would choose the model in a run without validation images.
	const validates = false
	switch {
	case r.Data.Protocol == recipe.ProtocolAll:
		return "These are scores of images that were trained on."
	case r.Searches():
		return "These are scores of test images, which had no part in choosing the head."
	case !r.SelectsOnTest(validates):
		return "These are scores of the images that the run evaluated while it trained. If those were for validation, the scores are optimistic."
	}
	return "These are scores of the images with which the run chose its best checkpoint, so they are optimistic."
}
