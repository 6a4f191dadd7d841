package recipe

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/run"
)

// published was recorded from the samplers and the schedulers of each recipe's source, at the commit that its header names. The dataset has
// SOP's numbers of classes and images and 12 equal super classes. The sizes of its classes are made up.
type published struct {
	Classes []int // the numbers of classes with 2, 3, ... images
	Rows    map[string]struct {
		Shares []float64    // the share of the drawn classes that has each size
		Steps  int64        // the length of the run; 0 if the source has no fixed schedule
		Rates  [][2]float64 // the first step with each learning rate, and that rate
	}
}

func readPublished(t *testing.T) (p published, sizes []int, train *dataset.Split) {
	text, err := os.ReadFile("testdata/published.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &p))
	require.Len(t, p.Rows, 10)
	for i, count := range p.Classes {
		sizes = append(sizes, slices.Repeat([]int{2 + i}, count)...)
	}
	train = &dataset.Split{Classes: make([]string, len(sizes))}
	for class, size := range sizes {
		train.Images = append(train.Images, slices.Repeat([]dataset.Image{{Class: class, Super: 1 + class%12}}, size)...)
	}
	require.Len(t, train.Images, 59551)
	return p, sizes, train
}

func TestPublishedRecipesDrawAndDecayAsTheirSources(t *testing.T) {
	testenv.Long(t)
	p, sizes, train := readPublished(t)
	for name, want := range p.Rows {
		t.Run(name, func(t *testing.T) {
			r, err := Load(name)
			require.NoError(t, err)
			batches, err := r.NewSampler(train)
			require.NoError(t, err)
			perEpoch := batches.StepsPerEpoch()
			steps := 3 * perEpoch
			shares := make([]float64, len(p.Classes))
			for step := range run.Step(steps) {
				for _, item := range batches.Batch(step) {
					shares[sizes[item.Class]-2] += 1 / float64(steps*batches.Rows())
				}
			}
			for i, share := range want.Shares { // the recorded shares have a standard error of up to 0.002
				require.InDelta(t, share, shares[i], 0.005, "classes of %d images", 2+i)
			}
			if want.Steps == 0 {
				return
			}
			require.Equal(t, want.Steps, r.Steps(perEpoch))
			schedule, rates := r.NewSchedule(), want.Rates
			for step := range want.Steps {
				if len(rates) > 1 && step == int64(rates[1][0]) {
					rates = rates[1:]
				}
				if ratio := schedule.LR(step, perEpoch) / rates[0][1]; !within(ratio, 1-1e-9, 1+1e-9) {
					t.Fatalf("the learning rate of step %d is %v times that of the source", step, ratio)
				}
			}
		})
	}
}

// course is the number of images after which each phase of a run begins, and the images of one step.
func course(t *testing.T, r *Recipe, train *dataset.Split) (images map[string]float64, step float64) {
	batches, err := r.NewSampler(train)
	require.NoError(t, err)
	perEpoch, schedule := int64(batches.StepsPerEpoch()), r.NewSchedule()
	steps := map[string]int64{
		"end": r.Steps(int(perEpoch)), "memory": r.Memory.StartStep, "backbone": int64(r.Schedule.HeadOnlyEpochs) * perEpoch,
		"evaluation": r.Train.EvalEverySteps + int64(r.Train.EvalEveryEpochs)*perEpoch,
	}
	for i, decay := range schedule.Decays(int(perEpoch)) {
		steps[fmt.Sprint("decay ", i)] = decay
	}
	if schedule.Name == "step" {
		steps["decay"] = int64(schedule.EveryEpochs) * perEpoch
	}
	images = map[string]float64{}
	for phase, at := range steps {
		images[phase] = float64(at) * float64(r.batchSize())
	}
	return images, float64(r.batchSize())
}

func TestScalingKeepsTheImagesAndThePhasesOfPublishedRecipes(t *testing.T) {
	testenv.Long(t)
	p, sizes, train := readPublished(t)
	known := onGPUsWith(t, sizes)
	for _, name := range slices.Sorted(maps.Keys(p.Rows)) {
		own, err := Load(name)
		require.NoError(t, err)
		want, _ := course(t, own, train)
		for _, gpus := range []int{1, 8, 64} {
			files, err := load(name)
			require.NoError(t, err)
			s, err := input{files: files, set: []string{fmt.Sprint("batch.gpus=", gpus)}, facts: known}.resolve()
			require.NoError(t, err)
			require.Zero(t, s.Batch.Shards%gpus, "%s, %d GPUs", name, gpus)
			got, step := course(t, s.Recipe, train)
			t.Logf("%s, %d GPUs: a batch of %.0f, and %.3f times the images", name, gpus, step, got["end"]/want["end"])
			require.InEpsilon(t, want["end"], got["end"], 0.05, "%s, %d GPUs: an epoch is rounded to whole batches", name, gpus)
			for phase, at := range want {
				require.InDelta(t, at/want["end"], got[phase]/got["end"], 0.005, "%s, %d GPUs: %s", name, gpus, phase)
			}
		}
	}
}
