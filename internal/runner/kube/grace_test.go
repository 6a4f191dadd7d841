package kube

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job"
)

func TestTheGracePeriodFollowsTheCheckpoint(t *testing.T) {
	for arch, want := range map[string]string{"vit_s16": "60", "vit_l16": "180"} {
		o := Order{Paths: []string{"finetune"}, Set: []string{"model.pretrained=", "model.arch=" + arch, "data.synth.classes=32"}, Out: "s3://b"}
		runs, err := o.Plan(t.Context(), job.Request{})
		require.NoError(t, err)
		require.Contains(t, manifestOf(t, Pods{}, runs[0]), "terminationGracePeriodSeconds: "+want+"\n")
	}
}
