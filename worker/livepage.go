package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/tfevents"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// shown is what users see of a run while it goes on: the dashboard that coordinators serve, and TensorBoard.
type shown struct {
	cfg               *Config
	total             run.Step    // steps of the whole run
	history           history.Run // the run's curves and scores; kept on every rank, since any may become rank 0
	hasEarlierHistory bool        // history includes the steps from before this process
	publishedAt       time.Time   // when history was last sent to the dashboard

	best          *scoring.Selection // tracks the best evaluation so far; it points into the trainer's state, which updates it
	selectsOnTest bool               // the test images choose the best model
	refits        bool               // a refit follows this run
}

// newShown returns the shown of a trainer, with an empty history. t.training.Evaluated says which images the evaluations score:
// validation or test images.
func newShown(t *trainer) shown {
	// This result exists only to ask whether such evaluations select the model on the test images.
	evaluated := scoring.Result{Final: &scoring.Evaluation{Images: t.training.Evaluated}}
	return shown{
		cfg: t.cfg, total: t.times.total, best: &t.best,
		selectsOnTest: evaluated.SelectedOnTest(t.cfg.Recipe), refits: split.HasStage(split.RefitStage, t.cfg.Recipe, t.training.Plan),
	}
}

// publishEvery is the least time between two updates of the run's history that rank 0 publishes.
const publishEvery = time.Second

// loadEarlierHistory adds the history from before this process became rank 0, as soon as the stored step log has been read.
func (t *trainer) loadEarlierHistory() {
	// cfg.folder is the output folder. wholeLog joins its step log with the lines that are still in the state.
	_, logWasRead := t.cfg.folder.StoredLog()
	if t.shown.hasEarlierHistory || !logWasRead {
		return
	}
	t.shown.hasEarlierHistory = true
	t.shown.history = t.wholeLog().History()
}

// show adds a record of the step log to the history. Rank 0 also passes it to the dashboard and to TensorBoard. sample is an image of
// some queries of an evaluation with their neighbours, or nil.
func (t *trainer) show(g *generation, rec scoring.StepRecord, sample *history.Neighbours) {
	rundir.AddTo(&t.shown.history, &rec)
	if g.Rank != 0 {
		return
	}
	t.loadEarlierHistory()
	t.out.addEvents(recordEvents(&rec, sample)) // The events wait there until they are appended to TensorBoard's file.
	if sample != nil {
		if f, err := rundir.NeighboursFile(sample); err == nil { // a run can do without the file
			t.addFile(f) // The file becomes part of the state, and is stored with the next batch of writes.
		}
		t.shown.publishNews(api.NewsNeighbours, struct {
			Run string `json:"run"`
			*history.Neighbours
		}{string(t.cfg.Run), sample})
	}
	if rec.Evaluation != nil || time.Since(t.shown.publishedAt) >= publishEvery {
		t.shown.publishHistory()
	}
}

// publishHistory sends the run's history to the dashboard.
func (s *shown) publishHistory() {
	h := &s.history
	h.Run, h.Folder, h.Total = string(s.cfg.Run), s.cfg.folder.Address(s.cfg.Out), int64(s.total)
	// Kept is the model that the run has selected so far, if any.
	h.Kept = nil
	if hasBest := s.best.Best >= 0; hasBest { // Best is a Recall@1, or -1 before any evaluation.
		step := s.best.BestAt
		isTrained := step > 0 // The initial model is not refitted.
		h.Kept = &history.Kept{Step: int64(step), SelectedOnTest: s.selectsOnTest, Refit: s.refits && isTrained}
	}
	s.publishNews(api.NewsCourse, h) // NewsCourse is the kind of message that carries the whole history.
	s.publishedAt = time.Now()
}

// publishNews sends v to the dashboards over NATS, as a message of the kind news. A failure is only logged, since the run does not
// depend on it.
func (s *shown) publishNews(news string, v any) {
	if err := s.cfg.Coordinator.Publish(s.cfg.Run, news, v); err != nil {
		s.cfg.Logger.Debug("dashboard update not published", "news", news, "error", err)
	}
}

// drawNeighbourSheet makes an image of some queries of an evaluation with their neighbours. embeddings are those of the split, and
// results has the result of each query. It returns nil after an error or a panic, neither of which may end training.
func (t *trainer) drawNeighbourSheet(ctx context.Context, split *dataset.Split, embeddings retrieval.Rows, results []retrieval.Result) *history.Neighbours {
	defer func() {
		if p := recover(); p != nil {
			t.log.Warn("no sample neighbours for this evaluation", "step", t.step, "panic", p)
		}
	}()
	neighbours, err := evaluate.Neighbours(ctx, split, embeddings, results, t.cfg.Threads)
	if err != nil {
		t.log.Warn("no sample neighbours for this evaluation", "step", t.step, "error", err)
		return nil
	}
	neighbours.Step = int64(t.step)
	return neighbours
}

// recordEvents encodes a record of the step log as TensorBoard events. sample may be nil.
func recordEvents(rec *scoring.StepRecord, sample *history.Neighbours) (b []byte) {
	step := int64(rec.Step)
	if l := rec.Loss; l != nil {
		b = tfevents.Scalars(step, tfevents.Scalar{Tag: "loss/total", Value: l.Total}, tfevents.Scalar{Tag: "loss/clean", Value: l.Clean},
			tfevents.Scalar{Tag: "loss/mixed", Value: l.Mixed}, tfevents.Scalar{Tag: "learning_rate", Value: rec.LearningRate},
			tfevents.Scalar{Tag: "images_per_second", Value: rec.ImagesPerSecond})
		// Second and Third are the further terms of a sum of losses.
		if l.Second != nil {
			b = append(b, tfevents.Scalars(step, tfevents.Scalar{Tag: "loss/second", Value: *l.Second})...)
		}
		if l.Third != nil {
			b = append(b, tfevents.Scalars(step, tfevents.Scalar{Tag: "loss/third", Value: *l.Third})...)
		}
	}
	e := rec.Evaluation
	if e == nil {
		return b
	}
	b = append(b, scoreEvents(step, e.Images, e.Metrics)...)
	if sample != nil {
		b = append(b, tfevents.Image(step, "neighbours", sample.Width, sample.Height, sample.Sheet)...)
	}
	return b
}

// scoreEvents encodes scores as TensorBoard events, whose tags begin with the kind of images that were scored.
func scoreEvents(step int64, images string, m retrieval.Metrics) []byte {
	scores := []tfevents.Scalar{{Tag: images + "/map_at_r", Value: m.MAPAtR}, {Tag: images + "/r_precision", Value: m.RPrecision}}
	for _, r := range m.Recall {
		scores = append(scores, tfevents.Scalar{Tag: fmt.Sprintf("%s/recall_at_%d", images, r.K), Value: r.Value})
	}
	return tfevents.Scalars(step, scores...)
}

// showTest adds the scores of the test stage to TensorBoard, unless the evaluations were of the test images already.
func (t *trainer) showTest(scores *scoring.Evaluation) {
	if scores != nil && t.training.Evaluated == scoring.OnValidation {
		t.out.addEvents(scoreEvents(int64(scores.Step), scoring.OnTest, scores.Metrics))
	}
}
