package recipe

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipes"
)

// sizedRun is a command with batch.gpus, resolved with and without that key.
type sizedRun struct {
	*resolution
	command scene
	unsized *resolution
}

func (s *resolution) placement() mixpool.Placement {
	return mixpool.Place(s.MixupSetup(s.knownClasses()))
}

func (s *resolution) allAdvice(gpus int) []string {
	return slices.Concat(s.Advice(), s.GPUAdvice(gpus))
}

func onData(t *testing.T, command string, classes, images int) scene {
	words := strings.Fields(command)
	files, err := load(words[0])
	require.NoError(t, err)
	known := onGPUsWith(t, equalClasses(classes, images))
	return scene{input{files: files, set: words[1:], facts: known}, words[0], fmt.Sprintf("%d x %d", classes, images)}
}

func (c scene) mustResolve(t *testing.T) *resolution {
	s, err := c.resolve()
	require.NoError(t, err, "%v", c)
	return s
}

// Each recipe gets 8 and 256 GPUs, and other numbers in turn, which together are all from 1 to 256.
func TestTheLawsOfBatchGPUs(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	laws := []func(*testing.T, sizedRun){gpusShareEquallyOrKnowWhyNot, shardsDrawNoAdvice, mixupStaysOnTheGPUs, adviceCanBeFollowed}
	commands := append(recipes.Names(),
		"finetune loss.form=arcface mix.level=feature mix.hardest=0", "finetune mix.level=embed mix.partners=shard",
		"rsk mix.level=embed mix.pairs=same_class mix.weight=1", "rsk model.batchnorm=live", "sop/proxy_anchor_baseline batch.images=1",
		"sop/multi_similarity_baseline batch.micro=25")
	for _, data := range [][2]int{{8, 80}, {101, 59}, {11318, 5}} {
		turn := 0
		for _, command := range commands {
			plain := onData(t, command+" data.synth.classes=0", data[0], data[1])
			unsized := onData(t, command, 11318, 5).mustResolve(t)
			counts := []int{8, 256}
			for range 3 * lawRounds() {
				counts = append(counts, 1+turn*85%256)
				turn++
			}
			for _, gpus := range counts {
				t.Run(fmt.Sprintf("%s/%v/%d", command, data, gpus), func(t *testing.T) {
					c := plain.with(fmt.Sprint("batch.gpus=", gpus))
					r := sizedRun{c.mustResolve(t), c, unsized}
					t.Logf("%+v", r.Batch)
					for _, law := range laws {
						law(t, r)
					}
				})
			}
		}
	}
}

func gpusShareEquallyOrKnowWhyNot(t *testing.T, r sizedRun) {
	b, note := r.Batch, r.notes()["batch.gpus"]
	if b.Shards%b.GPUs == 0 {
		require.Empty(t, note)
		return
	}
	require.Regexp(t, `, since \w`, note)
	require.True(t, r.knownClasses() < 16*b.GPUs || r.Semi.Unlabelled > 0, "no limit is near: %s", note)
}

func shardsDrawNoAdvice(t *testing.T, r sizedRun) {
	require.NotRegexp(t, "batch norm normalises|too small to keep", strings.Join(r.allAdvice(r.Batch.GPUs), "\n"))
	require.Empty(t, r.notes()["batch.shards"])
}

func mixupStaysOnTheGPUs(t *testing.T, r sizedRun) {
	if !r.unsized.placement().OnHost() {
		require.Empty(t, r.placement().Reason)
	}
	if r.Mix.Partners == r.unsized.Mix.Partners {
		return
	}
	require.Contains(t, r.notes()["mix.partners"], "within their shard")
	across := r.MixupSetup(0)
	across.WithinShards = false
	across.Mix = r.unsized.Mix.Config() // with all its negatives
	require.True(t, mixpool.Place(across).OnHost(), "pairs cross workers as long as they fit")
}

func adviceCanBeFollowed(t *testing.T, r sizedRun) {
	gpus := r.Batch.GPUs
	advice := r.allAdvice(gpus)
	if gpus == 8 { // the notes are the same for any number
		advice = slices.AppendSeq(advice, maps.Values(r.notes()))
	}
	if r.describeIdleGPUs(gpus) != "" {
		fit, err := FitGPUs(r.command.path, r.command.set, r.command.facts, func(int) int { return gpus })
		require.NoError(t, err)
		advice = append(advice, fit.Idle+"; "+fit.Remedy)
	}
	for _, text := range advice {
		follow(t, r.command, r.resolution, gpus, text)
	}
}

var (
	advisedSetting = regexp.MustCompile(`--set (\S+)=(\S+)|; set (\S+) to (\d+)`)
	numbers        = regexp.MustCompile(`\d+`)
)

// follow types the settings of some advice, if it has any. They must change the run, remove the advice, and draw none on the shards.
func follow(t *testing.T, c scene, before *resolution, gpus int, advice string) (followed bool) {
	matches := advisedSetting.FindAllStringSubmatch(advice, -1)
	if matches == nil {
		return false
	}
	for _, m := range matches {
		c = c.with(m[1] + m[3] + "=" + m[2] + m[4])
	}
	after := c.mustResolve(t)
	require.NotEqual(t, before.Canonical(), after.Canonical(), advice)
	left := strings.Join(slices.AppendSeq(after.allAdvice(gpus), maps.Values(after.notes())), "\n")
	problem, _, _ := strings.Cut(numbers.ReplaceAllString(advice, "N"), ",")
	require.NotContains(t, numbers.ReplaceAllString(left, "N"), problem, advice)
	require.NotRegexp(t, "batch norm normalises|on the host", left, advice)
	return true
}

// The fourth law, for the advice that only stated values draw.
func TestAdviceOnStatedValuesCanBeFollowed(t *testing.T) {
	const feature, arcFace = "sop/multi_similarity_metrix_feature batch.gpus=8 ", "finetune batch.gpus=8 loss.form=arcface batch.images=2 mix.hardest=1 "
	for command, want := range map[string]string{
		feature + "mix.partners=batch":                     "mix.partners=shard",
		feature + "memory.size=1000":                       "cross-batch memory",
		feature + "mix.level=random mix.feature.hardest=0": "random",
		feature + "mix.partners=shard loss.shards=2":       "loss.shards=0",
		feature + "mix.hardest=0 model.batchnorm=live":     "whole classes",
		feature + "loss.shards=2":                          "loss.shards",
		feature + "mix.level=none batch.shards=104":        "batch norm",
		feature + "mix.level=none batch.micro=5":           "batch norm",
		arcFace + "mix.level=input":                        "single mix",
		arcFace + "mix.level=feature":                      "single mix",
		arcFace + "mix.level=embed":                        "single mix",
	} {
		c := onData(t, command, 11318, 5)
		s := c.mustResolve(t)
		advice := s.allAdvice(8)
		at := slices.IndexFunc(advice, func(text string) bool { return strings.Contains(text, want) })
		require.GreaterOrEqual(t, at, 0, command)
		require.True(t, follow(t, c, s, 8, advice[at]), advice[at])
	}
}

// The search decides all keys together, so the laws of laws_test.go are tried on it once more, where it is limited.
func TestASearchedBatchCanBeStatedAndResumed(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	names := strings.Fields("sop/metrix_8gpu sop/vit_l14_8gpu sop/metrix_vit_s16_32gpu cub/contrastive_metrix_feature sop/contrastive_xbm oml omniglot")
	stated := []string{"", "", "", "batch.classes=24", "batch.images=2", "batch.micro=32"}
	draw := random.Of(6, random.Init)
	for range 80 * lawRounds() {
		command := fmt.Sprintf("%s %s batch.gpus=%d", names[draw.IntN(len(names))], stated[draw.IntN(len(stated))], 1+draw.IntN(32))
		c := onData(t, command, 6+draw.IntN(1000>>draw.IntN(6)), 4+draw.IntN(60))
		s, err := c.resolve()
		if err != nil {
			require.Equal(t, "refused", plainOutcome(c), "%v: %v", c, err)
			continue
		}
		want := string(s.Canonical())
		for _, setting := range s.Settings("batch.classes", "batch.images", "batch.micro", "batch.shards", "mix.partners") {
			require.Equal(t, want, c.with(setting).outcome(), "%v, --set %s", c, setting)
		}
		c.facts.Begun = s.Recipe
		require.Equal(t, want, c.outcome(), "%v, resumed", c)
	}
}

// plainOutcome is the outcome of a scene if batch.gpus does not search for a batch.
func plainOutcome(c scene) string {
	c.plainSizing = true
	return c.outcome()
}
