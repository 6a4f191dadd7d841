package dryrun

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

var (
	trainCommand = regexp.MustCompile(`metrix (?:train|job) (\S+) .*--data (\S+)`)
	onCluster    = regexp.MustCompile(`srun |metrix job |--tasks|--devices|--workers`)
	override     = regexp.MustCompile(`--set (\S+)`)
	ownRecipe    = regexp.MustCompile("(?s)```yaml\n(.*?)```")
)

// numberAfter returns the number that follows one of some flags in a text, or otherwise.
func numberAfter(text, flags string, otherwise int) int {
	match := regexp.MustCompile(`\s(?:` + flags + `)[= ]?(\d+)`).FindStringSubmatch(text)
	if match == nil {
		return otherwise
	}
	n, _ := strconv.Atoi(match[1]) // they are digits
	return n
}

func TestTheClusterCommandsOfTheREADMEAndTheTutorialsGetNoAdvice(t *testing.T) {
	files, err := filepath.Glob("../../../docs/getting-started/*.md")
	require.NoError(t, err)
	var mixups []string
	for _, file := range append(files, "../../../README.md") {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		page := strings.ReplaceAll(string(text), "\\\n", "")
		for line := range strings.Lines(page) {
			if trainCommand.MatchString(line) && onCluster.MatchString(line) {
				d, _ := planCommand(t, page, line, layoutOf(page, line).allGPUs())
				require.Empty(t, d.Advice, "%s: %s", file, line)
				mixups = append(mixups, d.Mixup)
			}
		}
	}
	require.GreaterOrEqual(t, len(mixups), 6)
	require.Equal(t, "on the GPUs, across the whole batch", mixups[len(mixups)-1], "the README's command for Slurm")
}

// layoutOf is where a line of a page trains. A pod counts as a node, and a task gives all its GPUs to one worker.
// srun also gets the options that the page gives sbatch.
func layoutOf(page, line string) Layout {
	at := Layout{Nodes: numberAfter(line, "--tasks", 1), Workers: numberAfter(line, "--workers", 1), GPUs: numberAfter(line, "--devices", 0)}
	switch {
	case strings.Contains(line, "srun "):
		options := line + strings.Join(regexp.MustCompile(`#SBATCH.*`).FindAllString(page, -1), " ")
		at.Nodes = numberAfter(options, "-N|--nodes", 1)
		at.Workers = numberAfter(options, "--ntasks-per-node", 1)
		at.GPUs = numberAfter(options, "--gpus-per-node", 0) / at.Workers
		at.Cores = float64(at.Workers * numberAfter(options, "--cpus-per-task", 0))
	case strings.Contains(line, "torchrun "):
		at.Nodes = numberAfter(line, "--nnodes", 1)
		at.Workers = numberAfter(line, "--nproc-per-node", 1)
		at.GPUs = numberAfter(line, "batch.gpus", 0) / at.Nodes / at.Workers
	case strings.Contains(line, "mpirun "):
		at.Nodes = numberAfter(line, "-n", 1)
	case strings.Contains(line, "metrix job "):
		at.Nodes, at.Workers = at.Workers, 1
		at.Cores = float64(numberAfter(line, "--cpu", 0))
		if strings.Contains(line, " --gpu ") {
			at.GPUs = 1
		}
	}
	return at
}

// The reference of the commands has the examples of the help.
func TestExamplesOnSeveralNodesAskForCoresAndGain(t *testing.T) {
	files, err := filepath.Glob("../../../docs/*/*.md")
	require.NoError(t, err)
	wholeNodes := regexp.MustCompile(`--exclusive|--bind-to none|torchrun `)
	examples := 0
	for _, file := range append(files, "../../../README.md") {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		page := strings.ReplaceAll(string(text), "\\\n", "")
		for line := range strings.Lines(page) {
			if !trainCommand.MatchString(line) {
				continue
			}
			at := layoutOf(page, line)
			if at.Nodes < 2 || at.GPUs == 0 {
				continue
			}
			at.NCCL = strings.Contains(line, "--transport nccl")
			examples++
			copies := strings.Contains(line, "--storage-class")
			require.True(t, !copies || strings.Contains(line, "--wait"), "%s copies files without --wait: %s", file, line)
			require.True(t, at.Cores > 0 || wholeNodes.MatchString(line), "%s asks for no cores: %s", file, line)
			d, r := planCommand(t, page, line, at.allGPUs())
			loading := LoadingOf(r, d.Data, nil)
			loading.Pack.Delivery.Decoder = dataset.DecoderTurbo
			nodes, err := d.OnNodes(r, at, loading, nil)
			require.NoError(t, err)
			link := nodes.Links[slices.IndexFunc(nodes.Links, func(l Link) bool { return l.Gbit == 100 })]
			t.Logf("%.2f times one node, which needs %d cores: %s", link.Speed, nodes.Cores, line)
			require.Greater(t, link.Speed, 1.1, "%s: %s", file, line)
			whole := d.Estimate(r, at, loading)
			require.Less(t, whole.H100, whole.OneNode, "%s: %s", file, line)
		}
	}
	require.GreaterOrEqual(t, examples, 9)
}

// planCommand makes the plan of a line of a page, with the advice on its GPUs.
func planCommand(t *testing.T, page, line string, gpus int) (*Plan, *recipe.Recipe) {
	words := trainCommand.FindStringSubmatch(line)
	name := words[1]
	folder := strings.TrimPrefix(words[2], "/shared/") // the tutorial's volume has a copy of its dataset
	if filepath.Ext(name) == ".yaml" {
		name = filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(name, []byte(ownRecipe.FindStringSubmatch(page)[1]), 0o644))
	}
	var set []string
	for _, match := range override.FindAllStringSubmatch(line, -1) {
		set = append(set, match[1])
	}
	if name == "finetune" { // its pretrained model is not at hand
		set = append(set, "model.arch=vit_s14")
	}
	generated := numberAfter(page, "--classes", 0)
	size, isKnown := map[string]dataset.Count{
		"photos":                   {Classes: 100, Images: 2000},
		"/data/products":           {Classes: 2000, Images: 20_000},
		"s3://BUCKET/pack":         {Classes: 10_000, Images: 100_000},
		"products":                 {Classes: generated, Images: generated * (numberAfter(page, "--images", 8) - 1)},
		"Stanford_Online_Products": {Classes: 11318, Images: 59551},
	}[folder]
	require.True(t, isKnown, "the size of the dataset %s", folder)
	r, _, _, err := recipe.Resolve(name, set, recipe.Facts{
		ClassSizes: func(*recipe.Recipe) ([]int, error) {
			return slices.Repeat([]int{size.Images / size.Classes}, size.Classes), nil
		},
		GPU: func(*recipe.Recipe) (bool, bool) { return gpus > 0, true },
	})
	require.NoError(t, err, line)
	data, train, err := assume("", size, size)
	require.NoError(t, err)
	d, err := Of(r, nil, data, train)
	require.NoError(t, err, line)
	if gpus > 0 {
		require.NoError(t, d.OnGPUs(r, 1))
		d.Advice = append(d.Advice, r.GPUAdvice(gpus)...)
	}
	return d, r
}
