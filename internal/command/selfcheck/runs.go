package selfcheck

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// A checker has what the checks share: a temporary folder, in which each run has a subfolder of its name, and the parameter hashes of
// undisturbed runs, by their number of steps. A check, such as repeat, resume or devices, returns a sentence for the report, or an error.
// c.metrix runs this program as a child process, and c.Engine is the engine under test. An argument called name is the name of a run.

// runRecipe is the recipe from which all checks start. It is contrastive feature mixup with all negatives, whose whole step xla fuses.
// It evaluates in the middle of a run, so that steps also follow an evaluation. checker.inputs adds the batch and the engine.
const runRecipe = `name: doctor
data: {size: 32, resize: 32, augment: {color: 0}}
model: {arch: conv4, width: 8, dim: 16, norm: batch}
loss: {form: contrastive_euclidean}
mix: {level: feature, hardest: 0, pairs: positive_negative}
schedule: {name: constant}
train: {eval_every_epochs: 0, eval_every_steps: 10, checkpoint_every_steps: 5}
`

// runSteps is the length of the runs whose parameter hashes are compared.
const runSteps = 20

// trainAndReadLog trains n steps with overrides of the recipe, which are separated by spaces. It returns the step log, without the
// evaluations.
func (c *checker) trainAndReadLog(ctx context.Context, name string, n int64, overrides string) ([]scoring.StepRecord, error) {
	var flags []string
	for setting := range strings.FieldsSeq(overrides) {
		flags = append(flags, "--set="+setting)
	}
	if _, err := c.train(ctx, name, n, nil, flags...); err != nil {
		return nil, err
	}
	log, err := rundir.ReadJournal(filepath.Join(c.dir, name))
	log = slices.DeleteFunc(log, func(r scoring.StepRecord) bool { return r.Loss == nil })
	if err == nil && int64(len(log)) != n {
		err = fmt.Errorf("the step log has %d of %d steps", len(log), n)
	}
	return log, err
}

// inputs returns the recipe file and the folder of the images that all runs share. The first call generates them.
func (c *checker) inputs(ctx context.Context) (recipeFile, images string, err error) {
	recipeFile, images = filepath.Join(c.dir, "recipe.yaml"), filepath.Join(c.dir, "images")
	if _, err := os.Stat(recipeFile); err == nil {
		return recipeFile, images, nil
	}
	// The batch has a shard for each GPU, and at least two. Each shard has two classes.
	shards := max(2, devices.Visible()) // Visible counts the GPUs.
	batchClasses := 2 * shards
	if _, err := c.metrix(ctx, nil, "data", "synth", images, "--classes", fmt.Sprint(max(32, batchClasses)), "--test-classes=4", "--side=32"); err != nil {
		return "", "", err
	}
	text := fmt.Appendf([]byte(runRecipe), "batch: {classes: %d, images: 4, shards: %d}\nengine: {name: %s, precision: %s}\n",
		batchClasses, shards, c.Engine.Name, c.Engine.Precision)
	return recipeFile, images, os.WriteFile(recipeFile, text, 0o600)
}

// train runs metrix train into the folder name, and returns the parameter hash. shouldKill may be nil. It is polled, and once it
// returns true, the run's workers are killed. flags come last, and so override the fixed ones.
func (c *checker) train(ctx context.Context, name string, steps int64, shouldKill func() bool, flags ...string) (string, error) {
	file, images, err := c.inputs(ctx)
	if err != nil {
		return "", err
	}
	out := filepath.Join(c.dir, name)
	// --tasks=1 ignores a launcher that may have started this command. Without restarts, a killed or crashed worker ends the run.
	args := []string{"train", file, "--data", images, "--out", out, "--tasks=1", "--workers=1", "--max-restarts=0", fmt.Sprint("--set=train.steps=", steps)}
	_, err = c.metrix(ctx, shouldKill, append(args, flags...)...)
	c.evidence.addWorkers(out) // The workers' logs are kept for the report, also after a failure.
	if err != nil {
		return "", err
	}
	result, err := rundir.ReadResult(out)
	if err != nil {
		return "", err
	}
	return result.ParameterHash, nil
}

// compareWithUndisturbed trains a run, and compares its parameter hash with that of an undisturbed run of one worker on one device.
// what describes the run in the result.
func (c *checker) compareWithUndisturbed(ctx context.Context, name, what string, steps int64, flags ...string) (_ string, err error) {
	if c.hashes[steps] == "" { // No undisturbed run of this length has been trained yet.
		if c.hashes[steps], err = c.train(ctx, "before-"+name, steps, nil); err != nil {
			return "", err
		}
	}
	hash, err := c.train(ctx, name, steps, nil, flags...)
	if err != nil {
		return "", err
	}
	return sameHash(what, hash, c.hashes[steps])
}

// sameHash is the verdict on a run that must have the parameters of an earlier one.
func sameHash(what, hash, earlier string) (string, error) {
	if hash != earlier {
		return "", fmt.Errorf("%s has the parameter hash %.16s instead of %.16s", what, hash, earlier)
	}
	return fmt.Sprintf("%s has the same parameter hash, %.16s", what, hash), nil
}

// repeat trains a run twice. The second compiles afresh, which finds a compiler that chooses differently each time.
func (c *checker) repeat(ctx context.Context) (_ string, err error) {
	c.hashes[runSteps], err = c.train(ctx, "before-repeat", runSteps, nil)
	if err != nil {
		return "", err
	}
	defer c.compileAfresh("repeat")() // The cache changes now, and is restored on return.
	return c.compareWithUndisturbed(ctx, "repeat", "a second run", runSteps)
}

// compileAfresh gives the commands an empty cache folder (XDG_CACHE_HOME), until done is called. It does so only for an engine that
// compiles programs, which is xla. For onednn, an empty cache would merely have its C library compiled again.
func (c *checker) compileAfresh(name string) (done func()) {
	if engine.Has(c.Engine.Name, engine.Compiles) {
		c.cache = filepath.Join(c.dir, "cache-"+name)
	}
	return func() { c.cache = "" }
}

// resume kills the worker of a long run after its first checkpoint. It then resumes the run, to end a few steps after that checkpoint or
// at runSteps, and compares it with an undisturbed run.
func (c *checker) resume(ctx context.Context) (string, error) {
	checkpointStep := func() int64 {
		_, manifest, _, _ := rundir.Checkpoint(rundir.Checkpoints(filepath.Join(c.dir, "resume")))
		return manifest.Step // It is 0 while there is no checkpoint.
	}
	killed := false
	killAfterCheckpoint := func() bool {
		killed = killed || checkpointStep() > 0
		return killed
	}
	const longRun = 100 * runSteps // long enough to be killed before it ends
	_, err := c.train(ctx, "resume", longRun, killAfterCheckpoint)
	if err == nil {
		return "", errors.New("the run ended before its worker could be killed")
	}
	if !killed { // The run has failed by itself. After the kill, its error is the expected one.
		return "", err
	}
	resumedAt := checkpointStep()
	const leastFurtherSteps = 5
	what := fmt.Sprintf("a run that was killed and resumed from step %d", resumedAt)
	return c.compareWithUndisturbed(ctx, "resume", what, max(runSteps, resumedAt+leastFurtherSteps), "--resume")
}

// devices compares one GPU with all. Without GPUs, two workers or two virtual devices take their place.
func (c *checker) devices(ctx context.Context) (string, error) {
	n, kind := 2, "workers" // kind is also the name of the flag that takes n.
	if devices.IsGPU(c.Engine.Name) {
		n = devices.Visible()
	}
	if n < 2 {
		return "there is only one GPU", errSkipped // The text is the reason for skipping the check.
	}
	if engine.Has(c.Engine.Name, engine.SeveralDevices) { // One worker of this engine can drive several devices.
		kind = "devices"
	}
	text, err := c.compareWithUndisturbed(ctx, "devices", fmt.Sprintf("a run on %d %s", n, kind), runSteps, "--"+kind, fmt.Sprint(n))
	if err != nil {
		return "", err
	}
	// An equal hash is not enough: the run's logs must also show that nothing was wrong with the transfers between the devices.
	return text, c.checkTransfers("devices")
}
