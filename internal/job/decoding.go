package job

import (
	"context"

	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/recipe"
)

// MostDecoded is the number of images that a search for near-duplicates may decode while a cluster's GPUs wait. Larger searches need a
// pack, which stores the thumbnails.
const MostDecoded = 250_000

// holdsClusterGPUs reports whether GPUs of a cluster are allocated while a job with the recipe r is prepared.
func (q Request) holdsClusterGPUs(r *recipe.Recipe) bool {
	if !q.InCluster && !q.Standalone {
		return false
	}
	gpus, _ := q.Target(r)
	return gpus
}

// decodingLimit returns split.Source.MostDecoded for the recipe r. A dry run gets no limit, since it prints its plan before any refusal.
func (q Request) decodingLimit(r *recipe.Recipe) int {
	if q.Purpose == DryRun || q.OnlyChecks || !q.holdsClusterGPUs(r) {
		return 0
	}
	return MostDecoded
}

// tryDecoding makes a dry run say that its run would be refused on a cluster's GPUs. If the dry run has such GPUs, the refusal is its
// Fault. Elsewhere it is advice, since a login node cannot know where the run will train.
func (p *preparation) tryDecoding(ctx context.Context) error {
	if p.Purpose != DryRun || p.Split == nil {
		return nil
	}
	refusal := p.Split.CheckDecoding(ctx, MostDecoded)
	switch {
	case refusal == nil:
	case p.Fault == nil && p.holdsClusterGPUs(p.Recipe):
		p.Fault = refusal
	default:
		p.Needs.Advice = append(p.Needs.Advice, usererror.Sentence(refusal))
	}
	return nil
}
