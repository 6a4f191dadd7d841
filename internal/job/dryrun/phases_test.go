package dryrun

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

func TestAPhaseThatNeverBeginsIsNamed(t *testing.T) {
	d := &Plan{PerEpoch: 10, Steps: 30}
	for _, c := range []struct{ late, inTime, want string }{
		{"memory.size=64 memory.start_step=30", "memory.start_step=29", "the memory is used"},
		{"memory.size=64 memory.start=empty memory.start_step=29", "memory.start_step=28", "the memory is used"},
		{"schedule.head_only_epochs=3", "schedule.head_only_epochs=2.9", "the backbone is trained"},
		{"schedule.warmup_steps=31", "schedule.warmup_steps=30", "the warm-up is over"},
		{"schedule.name=step schedule.every_epochs=3", "schedule.every_epochs=2", "at step 30 (schedule.every_epochs)"},
		{"schedule.name=multistep schedule.milestones=[1,3.5]", "schedule.milestones=[1,2.9]", "at step 35 (schedule.milestones)"},
		{"schedule.name=multistep schedule.milestone_steps=[30]", "schedule.milestone_steps=[29]", "at step 30 (schedule.milestone_steps)"},
	} {
		warnings := func(set string) string {
			r, err := recipe.Parse("r.yaml", []byte("seed: 1"), strings.Fields(set))
			require.NoError(t, err)
			return strings.Join(d.UnreachedPhases(r), "\n")
		}
		require.Contains(t, warnings(c.late), c.want)
		require.Empty(t, warnings(c.late+" "+c.inTime), c.inTime)
	}
}

func TestAWarmupThatPassesADropIsNamedWithItsRemedy(t *testing.T) {
	d := &Plan{PerEpoch: 10}
	for set, want := range map[string]string{
		"schedule.warmup_steps=51":                             "of 51 steps begins at step 0, and the learning rate drops at step 50",
		"schedule.warmup_epochs=6":                             "of 60 steps begins at step 0, and the learning rate drops at step 50",
		"schedule.warmup_steps=21 schedule.head_only_epochs=3": "begins at step 30, and the learning rate drops at step 50",
		"schedule.warmup_steps=30 schedule.head_only_epochs=6 schedule.name=multistep schedule.milestone_steps=[20]": "begins at step 0, and the learning rate drops at step 20",
		"schedule.warmup_steps=50":                             "",
		"schedule.warmup_steps=50 schedule.head_only_epochs=5": "",
		"schedule.warmup_steps=51 schedule.factor=1":           "",
		"schedule.warmup_steps=51 train.epochs=5":              "",
	} {
		warning := func(set string) string {
			r, err := recipe.Parse("r.yaml", []byte("{schedule: {name: step, every_epochs: 5}, train: {epochs: 20}}"), strings.Fields(set))
			require.NoError(t, err)
			return strings.Join(d.LongWarmup(r), "\n")
		}
		got := warning(set)
		if want == "" {
			require.Empty(t, got, set)
			continue
		}
		require.Contains(t, got, want)
		remedy := regexp.MustCompile(`schedule\.\w+=\d+`).FindAllString(got, -1)
		require.Empty(t, warning(set+" "+strings.Join(remedy, " ")), got)
	}
}
