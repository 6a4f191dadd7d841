package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	phase "github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/outbox"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/train/step"
)

// This file has the bookkeeping of the trainer, which takes a run from step to step (trainer.go): what follows a step and an evaluation,
// what the heartbeats and the step log say of them, and the run's result. t.step is the number of steps that are done, and t.times is the
// timetable. t.out.box has the writes that are due, and t.out.notes the messages that go to the coordinator in the background.
// t.instruments has the exported metrics, and t.phases the time spent in each phase of the steps. A generation g has this worker's rank.

// logEvery is the least time between two steps that a worker logs.
const logEvery = 30 * time.Second

// evaluationDue reports whether the state at hand is to be evaluated before the next step.
func (t *trainer) evaluationDue() bool { return !t.evaluated && t.times.evaluates(t.step) }

// evaluateAndRecord runs an evaluation on all ranks, adds the outcome to the state, and has rank 0 store and report it.
func (t *trainer) evaluateAndRecord(ctx context.Context, g *generation) error {
	// Only rank 0 gets sampleNeighbours: a few queries with their nearest images, for people to see.
	e, queryScores, sampleNeighbours, err := t.evaluate(ctx, g)
	if err != nil {
		return err
	}
	recall := e.RecallAt1()
	t.instruments.recall.Record(ctx, recall)
	t.log.Info("evaluated", "step", t.step, "Recall@1", round3(recall), "MAP@R", round3(e.Metrics.MAPAtR), "queries", e.Metrics.Queries,
		"standard error", round3(e.Metrics.StandardError()), "seconds", e.Seconds)
	isBest := t.best.Offer(t.cfg.Recipe, e) // also records e if it is the best so far
	rec := t.nextLogRecord(g, nil, e)
	// The line of the step log and the scores of each query join the state, from which any rank 0 can write them.
	if err := errors.Join(t.addLine(rec), t.addEvaluatedQueries(queryScores, e, isBest)); err != nil {
		return err
	}
	t.show(g, rec, sampleNeighbours) // It updates the dashboard and TensorBoard.
	t.evaluated = true
	// holdBest copies the network, and every rank keeps the copy until it is written. A run that delivers its last model needs no copy
	// before the last evaluation (defersBest).
	if isBest && !t.defersBest() {
		if err := t.holdBest(e); err != nil {
			return err
		}
	}
	t.out.box.Add(outbox.Scores)
	if t.step > 0 {
		t.out.box.Add(outbox.Checkpoint)
	}
	if err := t.beginDueWrites(g); err != nil { // Rank 0 begins the writes.
		return err
	}
	if g.Rank != 0 {
		return nil
	}
	return t.sendScore(e, recall)
}

// sendScore queues the message that tells the coordinator of an evaluation, whose Recall@1 is recall.
func (t *trainer) sendScore(e *scoring.Evaluation, recall float64) error {
	onTest := t.cfg.Recipe.SelectsOnTest(t.cfg.Data.HeldOut)
	metrics, err := json.Marshal(scoring.Reported{Metrics: e.Metrics, Images: e.Images, SelectedOnTest: onTest})
	if err != nil {
		return err
	}
	// If evaluations do not select the model, the latest score also takes the place of the best.
	score := api.Score{Step: t.step, RecallAt1: recall, Metrics: metrics, Replaces: !e.Selects(t.cfg.Recipe)}
	t.out.notes.add("score", func(ctx context.Context) error { return t.cfg.Coordinator.Score(ctx, t.cfg.Run, score) })
	return nil
}

// loggedLoss returns a step's loss as the step log has it. A recipe may add a second and a third term to its loss, and terms is their
// number. Each of them is logged, even if its value is 0.
func loggedLoss(v engine.Value, terms int) scoring.Loss {
	l := scoring.Loss{Clean: v.Clean, Mixed: v.Mixed, Mined: v.Mined, Total: v.Total()}
	if terms > 0 {
		l.Second = &v.Terms[0]
	}
	if terms > 1 {
		l.Third = &v.Terms[1]
	}
	return l
}

// afterStep is the bookkeeping between two steps.
func (t *trainer) afterStep(ctx context.Context, g *generation, outcome step.Outcome) error {
	t.step++
	t.restored, t.evaluated = false, false // The new state is neither fresh from a checkpoint nor evaluated.
	t.lastLoss = loggedLoss(outcome.Loss, len(t.cfg.Recipe.Loss.Terms()))
	t.trained++ // Unlike t.step, this counts only the steps of this process.

	// The step is measured and reported. The two watch calls warn if the embeddings collapse to one point, and if the host computes the
	// loss instead of the GPUs.
	t.activity.stepped(t.step) // The run's status describes this activity.
	t.watchCollapse(outcome.Similarity)
	t.watchLossPlace()
	t.trainTime = t.phases.sum()
	t.rate.add(time.Now(), g.rows()) // g.rows counts this worker's images of the batch.
	t.instruments.Steps.Add(ctx, 1)
	phase.Advance() // It records that this process has made progress.
	t.instruments.Images.Add(ctx, int64(g.rows()))
	t.instruments.loss.Record(ctx, t.lastLoss.Total)
	t.report()
	if now := time.Now(); now.Sub(t.lastLogTime) >= logEvery {
		t.lastLogTime = now
		t.log.Info("training", "step", t.step, "of", t.times.total, "loss", t.lastLoss.Total, "images/s", round3(t.rate.perSecond()))
	}
	if t.cfg.OnStep != nil {
		t.cfg.OnStep(t.step, t.lastLoss)
	}

	// The step gets its line in the step log, which the dashboard and TensorBoard show too.
	t.last = t.nextLogRecord(g, &outcome, nil)
	if err := t.addLine(t.last); err != nil {
		return err
	}
	t.show(g, t.last, nil)

	// A checkpoint becomes due by the timer (Stepped), or because the program or the recipe asks for one.
	t.out.box.Stepped(time.Now(), t.cfg.CheckpointEvery)
	asked := t.cfg.Checkpoint != nil && t.cfg.Checkpoint()
	if asked || t.times.saves(t.step) {
		t.out.box.Add(outbox.Checkpoint)
	}
	// watchNetwork warns once if the workers spend much of a step waiting for the network.
	if err := t.watchNetwork(ctx, g); err != nil {
		return err
	}
	// From time to time, the workers compare checksums of their states.
	if !t.comparisonDue() {
		return nil
	}
	return t.compare(ctx, g)
}

// faultChanged reports that the output folder has become unwritable, or writable again.
func (t *trainer) faultChanged() {
	t.recordOutputFault(context.Background())
	t.report()
}

// recordOutputFault sets the gauge that is 1 while the output folder cannot be written, and otherwise 0.
func (t *trainer) recordOutputFault(ctx context.Context) {
	var value int64
	if t.out.fault != "" {
		value = 1
	}
	t.instruments.fault.Record(ctx, value)
}

// report updates the progress that this worker's heartbeats carry to the coordinator.
func (t *trainer) report() { t.reportDoing("") }

// reportDoing is like report, and adds a description of long work other than steps. The description lasts until the next report.
//
// Fault and Warning each get the first of several messages that is not empty. The faults are that the output folder cannot be written,
// and that this worker's state has differed from the others'. t.hostLoss is the warning that the host computes the loss.
func (t *trainer) reportDoing(doing string) {
	t.onProgress(api.Progress{
		Step: t.step, Loss: api.Real(t.lastLoss.Total), ImagesPerSecond: t.rate.perSecond(), Phases: t.phases.ofGeneration(),
		Late: t.lateShare, Fault: cmp.Or(t.out.fault, t.faultSuspicion),
		Doing: doing, Warning: cmp.Or(t.collapse.warning, t.slowNetwork.warning, t.hostLoss),
		Stage: t.activity.describe(t.step, t.times.total, t.times.refits), Unwritable: t.out.fault != "",
	})
}

// nextLogRecord returns the line of the step log for a step (outcome) or for an evaluation (e); the other one is nil. It must be called
// once for each line, since a line counts the bytes sent since the previous one, and only a generation's first line says why that
// generation began. It also updates t.lateShare.
func (t *trainer) nextLogRecord(g *generation, outcome *step.Outcome, e *scoring.Evaluation) scoring.StepRecord {
	rec := scoring.StepRecord{
		Step: t.step, Epoch: t.sampler.Epoch(max(t.step-1, 0)), Generation: uint64(g.number), Workers: g.World,
		Reason: g.reason, Evaluation: e,
	}
	g.reason = ""
	if outcome != nil {
		loss := t.lastLoss                               // a copy, because the next step overwrites lastLoss
		rec.Loss, rec.Replaced = &loss, outcome.Replaced // Replaced counts the images that stood in for broken ones.
		// The step that has just ended has the index t.step-1.
		rec.LearningRate = t.schedule.LR(int64(t.step-1), t.sampler.StepsPerEpoch())
		// The rate is measured on this worker's rows, and is scaled to the global batch.
		rec.ImagesPerSecond = round3(t.rate.perSecond() * float64(t.sampler.Rows()) / float64(max(g.rows(), 1)))
		// Mix is the mixup that the step has drawn: Lambda is its interpolation factor, and Weight the weight of the mixed loss. The
		// type of the mixed pairs also depends on t.form, the form of the loss.
		rec.Lambda = round3(outcome.Mix.Lambda)
		if outcome.Mix.Weight > 0 {
			rec.MixLevel, rec.MixPairs = outcome.Mix.Level, outcome.Mix.PairsOf(t.form).String()
		}
		// If each class has drawn its own pair type, the step has no single one. The record then names the recipe's setting.
		if outcome.Mix.Draws != nil && !t.form.UsesProxies() {
			rec.MixPairs = t.cfg.Recipe.Mix.Config().At(outcome.Mix.Level).Pairs
		}
	}
	stats := g.ring.Stats()
	// lateShare is the share of this generation's time in which this rank has waited for the previous one in the ring.
	if g.World > 1 {
		previousRank := (int(g.Rank) + g.World - 1) % g.World
		t.lateShare = stats.Late[previousRank].Seconds() / time.Since(g.began).Seconds()
	}
	rec.SentBytes, rec.SentFrames = stats.BytesSent-g.recordedStats.BytesSent, stats.FramesSent-g.recordedStats.FramesSent
	g.recordedStats = stats
	t.instruments.RingBytes.Add(context.Background(), rec.SentBytes)
	return rec
}

// round3 rounds x to three decimal places.
func round3(x float64) float64 {
	r, _ := strconv.ParseFloat(strconv.FormatFloat(x, 'f', 3, 64), 64)
	return r
}

// noteWaits adds up how long the ring waited for each rank. No other timing identifies a slow worker.
func (f *figures) noteWaits(s allreduce.Stats) {
	for rank, d := range s.Late {
		f.waits[strconv.Itoa(rank)] += d.Seconds()
	}
}

// result returns the run's result, as far as this worker came.
func (t *trainer) result() *scoring.Result {
	r := &scoring.Result{
		Run: t.cfg.Run, Steps: t.step, World: t.world, Finished: t.finished, FinalLoss: t.lastLoss,
		TrainSeconds: round3(t.trainTime.Seconds()), PhaseSeconds: t.phases.seconds(), WaitSeconds: t.waits,
		LossFile: t.cfg.folder.Address(rundir.JournalFile(t.cfg.Out)), ParameterHash: t.parameterHash(),
		Engine: t.cfg.Engine.Name(), Generations: t.generations, Checkpoint: t.lastCheckpoint,
	}
	if t.step > 0 {
		r.Epochs = t.sampler.Epoch(t.step-1) + 1
	}
	if s := t.trainTime.Seconds(); s > 0 {
		r.ImagesPerSecond = round3(float64(t.trained) * float64(t.sampler.Rows()) / s)
	}
	var bestAddress string // It stays empty for a run that delivers its last model.
	if !t.defersBest() {
		bestAddress = t.cfg.folder.Address(rundir.Best(t.cfg.Out))
	}
	// The result needs only the notable lines of the step log, such as the evaluations and the last step.
	records := t.wholeLog().Notable()
	hasBest := t.best.Best >= 0 // Best is the best model's Recall@1, or -1, and BestAt is its step.
	isBest := func(e *scoring.Evaluation) bool { return hasBest && e.Step == t.best.BestAt }
	// TakeEvaluations fills r with the evaluations, including r.Best, and with the count of broken images.
	scoring.TakeEvaluations(r, bestAddress, records, isBest)
	for _, rec := range records { // a run that resumed after its last step has computed no loss
		if rec.Step == t.step && rec.Loss != nil {
			r.FinalLoss = *rec.Loss
		}
	}
	// The step log lacks the best model's evaluation if the checkpoint is from an earlier release, and that line of the log is damaged.
	isTested := t.findings != nil // The findings are those of the test stage.
	if r.Best == nil && hasBest && isTested {
		r.Best = t.storedBest()
		if r.Best != nil {
			r.BestCheckpoint = bestAddress
		}
	}
	// Conclude adds the test scores, and the stage that is still pending after the test.
	evaluate.Conclude(r, t.cfg.Recipe, t.training.Plan, t.findings)
	return r
}

// storedBest is the evaluation of the best model as its checkpoint has it, or nil.
func (t *trainer) storedBest() *scoring.Evaluation {
	path, err := t.cfg.folder.FindBest(int64(t.best.BestAt))
	if err != nil {
		return nil
	}
	manifest, err := checkpoint.Verify(path)
	e := &scoring.Evaluation{Step: t.best.BestAt, Threshold: trained.ThresholdOf(manifest), Prediction: t.cfg.Recipe.Eval.Prediction}
	if err != nil || json.Unmarshal(manifest.Metrics, &e.Metrics) != nil {
		return nil
	}
	return e
}
