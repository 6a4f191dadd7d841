package recipe

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// numberAfter returns the number that follows one of some flags in a text, or 1.
func numberAfter(text, flags string) int {
	match := regexp.MustCompile(`(?:^|\s)(?:` + flags + `)[= ]?(\d+)`).FindStringSubmatch(text)
	if match == nil {
		return 1
	}
	n, _ := strconv.Atoi(match[1])
	return n
}

// gpusOf counts the GPUs of a command, given the options of its batch script.
func gpusOf(batchOptions, command string) int {
	launcher, own, _ := strings.Cut(command, "metrix ")
	if strings.Contains(launcher, "srun") {
		launcher += batchOptions
	}
	nodes := numberAfter(launcher, "-N|--nodes|--nnodes|-n") * numberAfter(own, "--tasks")
	return nodes * max(numberAfter(launcher, "--gpus-per-node|--nproc-per-node"), numberAfter(own, "--devices")*numberAfter(own, "--workers"))
}

var (
	trainCommand = regexp.MustCompile(`metrix (?:train|job) (\S+)`)
	asksForGPUs  = regexp.MustCompile(`--devices|--gpu|torchrun|mpirun`)
)

// Each command for several GPUs in the README, the manual and the recipes uses all of them. The manual has the text of --help too.
func TestDocumentedCommandsUseAllTheirGPUs(t *testing.T) {
	files := []string{"../README.md"}
	for _, folder := range []string{"../docs", "../recipes"} {
		require.NoError(t, filepath.WalkDir(folder, func(path string, _ fs.DirEntry, err error) error {
			if filepath.Ext(path) == ".md" || filepath.Ext(path) == ".yaml" {
				files = append(files, path)
			}
			return err
		}))
	}
	planned := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		batchOptions := ""
		for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", "")) {
			if strings.HasPrefix(line, "```") {
				batchOptions = ""
			}
			if strings.HasPrefix(line, "#SBATCH") {
				batchOptions += line
			}
			match, gpus := trainCommand.FindStringSubmatch(line), gpusOf(batchOptions, line)
			if match == nil || gpus == 1 || !asksForGPUs.MatchString(batchOptions+line) {
				continue
			}
			sizes := equalClasses(31, 22) // the cartons of the first tutorial
			if strings.Contains(line, "sop") || strings.Contains(line, "products") || filepath.Base(file) == "large.md" {
				sizes = equalClasses(11318, 5)
			}
			var set []string
			for _, override := range advisedOverride.FindAllStringSubmatch(line, -1) {
				set = append(set, override[1])
			}
			name := strings.TrimSuffix(strings.TrimPrefix(match[1], "recipes/"), ".yaml")
			fit, err := FitGPUs(name, set, onGPUsWith(t, sizes), func(int) int { return gpus })
			require.NoError(t, err, "%s: %s", file, line)
			require.Empty(t, fit.Idle, "%s: %s", file, line)
			planned++
		}
	}
	require.GreaterOrEqual(t, planned, 12)
}
