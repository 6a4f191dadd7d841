package kube

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProgressIsWrittenOnlyWhenItIsNew(t *testing.T) {
	var out strings.Builder
	f := &Follower{Out: &out}
	f.reset()
	for _, figures := range []string{", step 1", ", step 1", "", ", step 1", ", step 2", ", step 2"} {
		f.tell("demo", jobState{text: "training", figures: figures, running: true})
	}
	require.Equal(t, "demo: training, step 1\ndemo: training, step 2\n", out.String())
}
