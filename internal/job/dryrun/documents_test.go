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
	"github.com/metrixml/metrix/internal/facts"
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
				d := planCommand(t, page, line)
				require.Empty(t, d.Advice, "%s: %s", file, line)
				mixups = append(mixups, d.Mixup)
			}
		}
	}
	require.GreaterOrEqual(t, len(mixups), 6)
	require.Equal(t, "on the GPUs, across the whole batch", mixups[len(mixups)-1], "the README's command for Slurm")
}

// planCommand makes the plan of a line of a page, with the advice on its GPUs. srun also gets the options that the page gives sbatch.
func planCommand(t *testing.T, page, line string) *Plan {
	words := trainCommand.FindStringSubmatch(line)
	name, folder := words[1], words[2]
	if filepath.Ext(name) == ".yaml" {
		name = filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(name, []byte(ownRecipe.FindStringSubmatch(page)[1]), 0o644))
	}
	var set []string
	for _, match := range override.FindAllStringSubmatch(line, -1) {
		set = append(set, match[1])
	}
	gpus := numberAfter(line, "--devices", 0) * numberAfter(line, "--workers", 1) * numberAfter(line, "--tasks", 1)
	if strings.Contains(line, "srun ") {
		gpus = numberAfter(line+page, "-N|--nodes", 1) * numberAfter(line+page, "--gpus-per-node", 0)
	}
	generated := numberAfter(page, "--classes", 0)
	size, isKnown := map[string]dataset.Count{
		"photos":                   {Classes: 100, Images: 2000},
		"products":                 {Classes: generated, Images: generated * (numberAfter(page, "--images", 8) - 1)},
		"Stanford_Online_Products": {Classes: 11318, Images: 59551},
	}[folder]
	require.True(t, isKnown, "the size of the dataset %s", folder)
	r, _, _, err := recipe.Resolve(name, set, facts.All[recipe.Recipe]{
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
	return d
}
