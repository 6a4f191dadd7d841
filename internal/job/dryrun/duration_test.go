package dryrun

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/train/pace"
)

func durationOnSOP(t *testing.T, s Speed, refit int, set ...string) (*Duration, *Plan) {
	t.Helper()
	d, r := planOnSOP(t, "sop/multi_similarity_baseline", append(set, "model.pretrained=", "schedule.head_only_epochs=0")...)
	d.Runs = []string{r.Name}
	network, err := r.NewNetwork()
	require.NoError(t, err)
	d.Stages = append(d.Stages, Stage{Name: "refit", Trained: int64(refit * r.Train.Epochs)})
	return d.OnCPU(r, network, s), d
}

func TestTheExpectedTimeCountsPassesEvaluationsAndLoading(t *testing.T) {
	idle, d := durationOnSOP(t, Speed{Cores: 2}, 0)
	trained := float64(d.Steps) * float64(d.Batch.Rows)
	for name, c := range map[string]struct {
		speed Speed
		want  float64
	}{
		"passes":      {Speed{Pace: pace.Pace{Trained: 1}, Cores: 2}, trained},
		"shards":      {Speed{Pace: pace.Pace{Shard: 1}, Cores: 2}, float64(d.Steps) * float64(d.Batch.Shards)},
		"updates":     {Speed{Pace: pace.Pace{Update: 1}, Cores: 2}, float64(d.Steps)},
		"evaluations": {Speed{Pace: pace.Pace{Embedded: 1}, Cores: 2}, float64(d.Evaluations * 60502)},
		"loading":     {Speed{Loaded: 1, Cores: 2}, trained / 2},
	} {
		got, _ := durationOnSOP(t, c.speed, 0)
		require.InEpsilon(t, c.want, got.Seconds-idle.Seconds, 1e-9, name)
	}
}

func TestOnlyHoursGetARemedy(t *testing.T) {
	long, _ := durationOnSOP(t, Speed{Pace: pace.Pace{Trained: 0.01}, Cores: 2}, 70000)
	require.Regexp(t, `^about 10 hours on this machine, and then at most 12 hours for the refit; `+
		`to shorten it, use a GPU, or --set data.size=112 .*, or --set train.epochs=30$`, long.String())
	short, _ := durationOnSOP(t, Speed{Pace: pace.Pace{Trained: 0.01}, Cores: 2}, 0, "train.epochs=1")
	require.Regexp(t, `^about 1\d minutes on this machine$`, short.String())
}

func TestTimeText(t *testing.T) {
	for seconds, want := range map[float64]string{
		59: "less than a minute", 80: "about a minute", 5900: "about 98 minutes", 6000: "about 1.7 hours", 400000: "about 5 days",
	} {
		require.Equal(t, want, timeText(seconds))
	}
}
