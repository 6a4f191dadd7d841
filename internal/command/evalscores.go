package command

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

// scores has the metrics that metrix eval measures on embeddings. retrievalScores sets the metrics of the ranking, and measureRates
// (evalrates.go) the accuracy and the accept rates. An impostor is a query, or a pair, that a threshold ought to reject.
type scores struct {
	// Gallery says in words what the queries were searched in.
	Gallery string `json:"searched_in,omitempty"`

	Metrics       retrieval.Metrics `json:"metrics"`
	StandardError float64           `json:"recall_at_1_standard_error"`
	// Known and New have the metrics of the queries whose classes are, and are not, in the training split.
	Known         *retrieval.Metrics      `json:"known_classes,omitempty"`
	New           *retrieval.Metrics      `json:"new_classes,omitempty"`
	Datasets      []scoring.DatasetScores `json:"datasets,omitempty"` // the scores of each dataset, if a pack combines several
	NMI           *float64                `json:"nmi,omitempty"`      // normalised mutual information of a clustering; nil until finishNMI
	SearchSeconds float64                 `json:"search_seconds"`

	Reranked *scores `json:"reranked,omitempty"` // the scores above after k-reciprocal re-ranking

	// Accuracy is how often the rule Prediction gives a query its class, without a threshold.
	Accuracy   *scoring.Rate `json:"accuracy,omitempty"`
	Prediction string        `json:"prediction,omitempty"`
	// Threshold has the model's threshold, and its accept rates in the searches of this evaluation.
	Threshold       *retrieval.OperatingPoint `json:"threshold,omitempty"`
	ThresholdSource *scoring.ThresholdSource  `json:"threshold_source,omitempty"`
	// TARAtFAR has the true accept rate at each false accept rate of --far.
	TARAtFAR []tarAtFAR `json:"tar_at_far,omitempty"`
	// Impostors and ImpostorPairs are the denominators of the false accept rates of searches and of pairs.
	Impostors     int   `json:"impostor_searches,omitempty"`
	ImpostorPairs int64 `json:"impostor_pairs,omitempty"`

	computeNMI func() (float64, error) // nil without --nmi; see finishNMI

	// hidesMatches says that a query is not scored although the gallery has another image of its class.
	hidesMatches bool
}

// searchInput has the embeddings to be scored, and the settings for scoring them.
type searchInput struct {
	// all has the rows of both queries and gallery. For embeddings that are read from files, it has only the queries. Only NMI uses it.
	queries, gallery, all retrieval.Rows
	seenQueries           int                      // number of queries of classes in the training split; they come first
	threshold             *float64                 // threshold for "unknown"; nil if there is none
	thresholdSource       *scoring.ThresholdSource // where the threshold comes from
	seed                  uint64                   // seed for the initial centroids of NMI, which clusters all rows
	predictionRule        string                   // the model's prediction rule; empty for the nearest image
	datasetOf             func(query int) string   // names a query's dataset in a combined pack; may be nil

	// inIndex says that the gallery is an index (--index). The fields below describe the searches in it.
	inIndex        bool
	indexedQueries int                // number of queries of classes that the index has; they come first
	searches       *evaluate.Searches // the predicted class of each query; measureRates may also set it without an index
}

// retrievalScores measures the retrieval metrics, with k-reciprocal re-ranking if rerank is set.
func (o *evalOptions) retrievalScores(ctx context.Context, input searchInput, rerank bool) (s scores, err error) {
	start, opt := time.Now(), retrieval.Options{Threads: o.threads, MAP: o.mAP, Rerank: rerank}
	if rerank {
		// Re-ranking first searches all rows twice among themselves, so it counts each query three times.
		opt.Progress = progress.Begin(ctx, "searches for re-ranking", 3*input.queries.Len())
	} else {
		opt.Progress = progress.Begin(ctx, "queries ranked", input.queries.Len())
	}
	// All queries are ranked: those from 0 to their number.
	results, err := retrieval.Evaluate(ctx, input.queries, input.gallery, 0, input.queries.Len(), opt)
	if err != nil {
		return s, err
	}
	// The step is 0, since no training goes on. o.recall has the K of Recall@K.
	e := scoring.NewEvaluation(0, results, input.queries, input.seenQueries, o.recall)
	if e.Metrics.Queries == 0 {
		return s, cli.Usage(errors.New("there is nothing to score: no query that can be read has another image of its class to find; `metrix data verify` lists broken images"))
	}
	if input.datasetOf != nil {
		e.Datasets = scoring.ByDataset(results, input.queries, input.datasetOf, o.recall)
	}
	s = scores{Metrics: e.Metrics, StandardError: e.Metrics.StandardError(), Known: e.Known, New: e.New, Datasets: e.Datasets}
	s.SearchSeconds = time.Since(start).Seconds()
	s.hidesMatches = input.hidesMatches(results)
	return s, nil
}

// hidesMatches reports whether a query is unscored although the gallery has another image of its class. That happens because matches
// from the query's own camera or group are ignored. A row with the query's own embedding is no other image.
func (input searchInput) hidesMatches(results []retrieval.Result) bool {
	embedding := func(r retrieval.Rows, i int) []float32 { return r.X[i*r.Dim:][:r.Dim] }
	unscored := map[int32][]int{} // the queries that have found no match to score, by their labels
	for q, result := range results {
		if !result.Valid {
			label := input.queries.Labels[q]
			unscored[label] = append(unscored[label], q)
		}
	}
	for g, label := range input.gallery.Labels {
		differs := func(q int) bool { return !slices.Equal(embedding(input.queries, q), embedding(input.gallery, g)) }
		if slices.ContainsFunc(unscored[label], differs) {
			return true
		}
	}
	return false
}

// measure computes all scores that the flags ask for. NMI is only prepared, and the caller computes it with finishNMI.
func (o *evalOptions) measure(ctx context.Context, input searchInput) (s scores, err error) {
	if s, err = o.retrievalScores(ctx, input, false); err != nil {
		return s, err
	}
	if o.rerank {
		s.Reranked = new(scores)
		if *s.Reranked, err = o.retrievalScores(ctx, input, true); err != nil {
			return s, err
		}
	}
	if o.nmi {
		s.computeNMI = o.lazyNMI(ctx, input)
	}
	s.ThresholdSource = input.thresholdSource
	err = o.measureRates(ctx, &s, input) // This fills in the accuracy, and the true and false accept rates.
	return s, err
}
