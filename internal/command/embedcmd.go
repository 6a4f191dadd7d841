package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/indexer"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// embedOptions are the flags of metrix embed.
type embedOptions struct {
	encoding                      // the flags that choose the model's precision, threads and devices; its method open makes the encoder
	out           string          // the path or address of the index
	reading       dataset.Reading // --layout, --pattern and --label
	force, update bool            // see the table at newEmbed
	skipBroken    bool            // any number of images may be unreadable
	// guardsRebuild keeps --update --force from removing many images when another model rebuilds the index. The Python package
	// sets it unless it is given remove=True.
	guardsRebuild bool
}

// newEmbed builds metrix embed. In this file, old is the index that exists at --out, or nil, and the flags decide what becomes of it:
//
//	neither flag       the command is refused
//	--update           its vectors are kept, and only new and changed images are embedded
//	--force            it is rebuilt: all images are embedded anew
//	--update --force   it is updated, or rebuilt if it does not match the model, and any number of images may be removed
func newEmbed() *cobra.Command {
	var o embedOptions
	cmd := &cobra.Command{
		Use:   "embed CHECKPOINT IMAGES --out FILE",
		Short: "Write the embeddings of a folder of images to a file",
		Long: `embed writes each image's L2-normalised embedding to a file, with its path, class and split, and with the box and
the other columns that a table gives it.

CHECKPOINT is a pretrained model such as facebook/dinov2-small, a run's folder (its refit, or else its best
checkpoint), a folder of checkpoints (the newest), or one checkpoint. IMAGES is a folder of images, with or without
labels, or any other dataset (docs/guides/search.md).

--update embeds only new and changed images, and removes deleted ones from the file. --force rebuilds the file, as a
new model requires. Removing many images needs both flags. Both keep the file's --layout, --pattern, --label and --fit,
unless you give others. After an interruption, the same command resumes.

Unreadable images are named and skipped, or keep their existing embedding. If they are more than ten, and more than a
tenth of all, the command fails unless you give --skip-broken. The file stores hashes of the model and the
preprocessing, so that embeddings of different models are never mixed.

Under srun, a Slurm array, torchrun, mpirun or an Indexed Job, the tasks share the work, and a .parquet index becomes a
folder of parts (docs/guides/large.md).`,
		Example: `  metrix embed facebook/dinov2-small photos --out photos.npy
  metrix embed runs/photos photos --out photos.npy --update`,
		// ordered adds a check that the model comes first, whose error shows the corrected command.
		Args: ordered(cobra.ExactArgs(2)),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error { return o.embed(cmd, args[0], args[1]) }),
	}
	f := cmd.Flags()
	f.StringVar(&o.out, "out", "", "file to write: FILE.npy or FILE.parquet, also in a bucket (required)")
	readingFlags(f, &o.reading)
	f.BoolVar(&o.force, "force", false, "rebuild the file if it exists; with --update, remove or relabel any number of images")
	f.BoolVar(&o.update, "update", false, "update the file if it exists, embedding only new and changed images")
	f.BoolVar(&o.skipBroken, "skip-broken", false, "go on however many images cannot be read")
	f.BoolVar(&o.guardsRebuild, "guard-rebuild", false, "")
	f.Lookup("guard-rebuild").Hidden = true
	// These three methods of encoding add --engine, --precision, --threads, --fit and --devices. "all" is the default in the help.
	o.flags(f)
	o.fitFlag(f)
	o.devicesFlag(f, "all")
	_ = cmd.MarkFlagRequired("out") // the flag exists
	return cmd
}

// errRetryInF32 says that an unfinished index cannot be continued in bf16, which was chosen as a pretrained model's default.
var errRetryInF32 = errors.New("it was begun with other settings")

// embed writes the index. If an earlier release or another processor has begun the index in f32, it is continued in f32.
// The names of the index's parts contain only a hash of the precision, so only a failed attempt in bf16 reveals that case.
func (o *embedOptions) embed(cmd *cobra.Command, model, images string) error {
	inF32 := *o // This copy comes first, since write changes o.
	inF32.precision = "f32"
	err := o.write(cmd, model, images)
	if !errors.Is(err, errRetryInF32) {
		return err
	}
	stderrEvents(cmd).Noticef("the unfinished %s cannot be continued in bf16, so f32 is tried.", o.out)
	return inF32.write(cmd, model, images)
}

// choseBF16 reports whether the encoder computes in bf16 only because this processor supports it: no flag, old index or training run
// has decided the precision. settingsIndex is the old index whose settings the encoder takes over, or nil.
func (o *embedOptions) choseBF16(e *encoder.Encoder, settingsIndex *vectors.Table) bool {
	// Maker.Network and the index's Network are hashes of a model. e.Network is the model itself, which has no run if it is pretrained.
	followsIndex := settingsIndex != nil && settingsIndex.Network == e.Maker.Network
	return o.precision == "" && !followsIndex && e.Network.HasNoRun() && e.Recipe.Engine.Precision == "bf16"
}

// write opens the output, the images and the model, and embeds the images. It returns errRetryInF32 if f32 should be tried.
func (o *embedOptions) write(cmd *cobra.Command, model, images string) error {
	// The output, the images and the model may lie in one bucket, and then share their connections.
	ctx := bucket.ShareClients(cmd.Context())
	// The target is the destination of the index. It knows what exists there, and which of a launcher's tasks this process is.
	target, err := vectors.OpenTarget(ctx, o.out, rendezvous.Task(os.Getenv))
	if err != nil {
		return cli.Usage(err)
	}
	defer target.Close()
	old, err := o.readOldIndex(ctx, target)
	if err != nil {
		return cli.Usage(err)
	}
	reading, _ := o.chooseReading(cmd, model, images, old)
	// A pack or a set of shards may be read piece by piece, so that a task holds only the images that it embeds. If pieces is nil,
	// all images are opened at once, as source.
	pieces, err := indexer.OpenPieces(ctx, images, reading, target)
	if err != nil {
		return cli.Usage(err)
	}
	var source indexer.Source
	if pieces != nil {
		defer pieces.Close()
	} else {
		source, err = o.openSource(cmd, model, images, old)
		if err != nil {
			return cli.Usage(err)
		}
		defer source.Close()
	}
	// settingsIndex is the index whose fit and precision the encoder takes over, or nil.
	var settingsIndex *vectors.Table
	if o.inheritsFrom(old, images) {
		settingsIndex = old
	}
	if err := o.shareNode(cmd); err != nil {
		return err
	}
	// Until write returns, Go's scheduler has one processor more than the threads that compute, so that it does not interrupt them.
	defer processors.Spare(o.threads)()
	e, err := o.open(ctx, cmd, model, settingsIndex)
	if err != nil {
		return err
	}
	defer e.Close()
	choseBF16 := o.choseBF16(e, settingsIndex)
	// An unfinished index of this model in f32 is continued in f32, instead of being begun again.
	if choseBF16 && vectors.CanResume(target.Address, e.Maker, e.Dim, "f32") {
		return errRetryInF32
	}
	update, err := o.decideUpdate(cmd, e, old)
	if err != nil {
		return cli.Usage(err)
	}
	view := newPrinter(cmd, false) // false selects standard output.
	// The counter shows the progress that is reported to the context from watch. After a signal, its method interrupted says how to resume.
	progress := &counter{view: view}
	if pieces != nil {
		o.configurePieces(cmd, view, e, pieces, func() (indexer.Source, error) { return o.openSource(cmd, model, images, old) })
		err = pieces.Write(progress.watch(ctx), e, progress, target, update)
	} else {
		if err := prepareDecoding(cmd, view, e, &source); err != nil {
			return progress.interrupted(err)
		}
		source.SkipBroken = o.skipBroken
		err = indexer.Write(progress.watch(ctx), e, progress, source, target, update)
	}
	// ErrOther says that the unfinished parts of the index were written with other settings, perhaps in f32.
	if choseBF16 && errors.Is(err, parts.ErrOther) {
		return errRetryInF32
	}
	if err != nil {
		return progress.interrupted(err)
	}
	// The last line suggests the next command, metrix serve.
	return view.Show(view.next("serve", model, "--index", o.out))
}

// configurePieces prepares the piecewise reading of the images. openAll is the fallback that opens all of them at once.
func (o *embedOptions) configurePieces(cmd *cobra.Command, view *printer, e *encoder.Encoder, pieces *indexer.Pieces, openAll func() (indexer.Source, error)) {
	pieces.SkipBroken = o.skipBroken
	// Sample is called once, with the first images that this task embeds. rebuildSqueeze is the advice in the warning.
	pieces.Sample = func(set *dataset.Set) { warnOfCrop(cmd, e.Network, rebuildSqueeze, set.Test) }
	// Whole is called if an update, the engine or the shards turn out to rule out reading in pieces.
	pieces.Whole = func() (indexer.Source, error) {
		source, err := openAll()
		if err != nil {
			return source, cli.Usage(err)
		}
		err = prepareDecoding(cmd, view, e, &source)
		return source, err
	}
}

// decideUpdate decides from the flags whether the old index is updated, replaced or protected. old is nil if there is none. A nil
// Update writes a new index.
func (o *embedOptions) decideUpdate(cmd *cobra.Command, e *encoder.Encoder, old *vectors.Table) (*indexer.Update, error) {
	switch {
	// Only one of several tasks gets here, since readOldIndex refuses a task that works alone. The indexer returns Refusal, unless the
	// existing index is the very one that this task would write, which the other tasks have just completed.
	case old != nil && !o.update && !o.force:
		return &indexer.Update{Old: old, Replaces: true, Refusal: o.existsError()}, nil
	case old != nil:
		mismatch := e.Check(o.out, old) // This is an error if another model or preprocessing has made the old embeddings.
		if mismatch != nil && !o.force {
			return nil, fmt.Errorf("%w: --force does it", mismatch)
		}
		update := &indexer.Update{
			Old:      old,
			Replaces: mismatch != nil || !o.update, // All images are embedded anew. Old then only guards against removing many.
			Rereads:  readingIsAsked(cmd),          // The labels are read as the flags say, and so may differ from the old ones.
			Force:    o.force,                      // Any number of images may be relabelled.
			Removes:  o.update && o.force,          // Any number of images may be removed.
			ToRemove: "give --update --force",      // the advice in the refusal to remove them
		}
		if o.guardsRebuild && update.Replaces {
			update.Removes = false
			update.ToRemove = "pass remove=True"
		}
		return update, nil
	// There is no readable index. --force also allows deleting the unfinished parts of another one.
	case o.force:
		return &indexer.Update{Force: true, Replaces: true}, nil
	}
	return nil, nil
}

// prepareDecoding replaces source.Set by a view that decodes the images as the model needs them. It prints notes on images that are
// left out or heavily cropped.
func prepareDecoding(cmd *cobra.Command, view *printer, e *encoder.Encoder, source *indexer.Source) error {
	set, err := e.Deliver(source.Set)
	if err != nil {
		return cli.Usage(err)
	}
	source.Set = set
	if text := set.LeftOut(); text != "" {
		view.events().Detailf("%s", text)
	}
	warnOfCrop(cmd, e.Network, rebuildSqueeze, set.Train, set.Test, set.Rest)
	return nil
}

// readOldIndex reads the index that is to be updated or replaced. It returns nil if there is no file, or if the file to be replaced is no index.
func (o *embedOptions) readOldIndex(ctx context.Context, target *vectors.Target) (*vectors.Table, error) {
	mayChange := o.update || o.force
	switch {
	case !target.Exists:
		return nil, nil
	case !mayChange && target.Task.Alone():
		return nil, o.existsError()
	}
	// Header reads the index's settings without its rows, which is all that a task needs if it starts late. Old also reads the rows.
	read := target.Header
	if target.Task.Alone() {
		read = target.Old
	}
	old, err := read(ctx)
	if errors.Is(err, bucket.ErrAway) { // The store cannot be reached, which says nothing about the file.
		return nil, err
	}
	// Plan is the hash by which tasks recognise their common work, so an index that has one may be the work of this job's other tasks.
	if !mayChange && (err != nil || old.Plan == "") {
		return nil, o.existsError()
	}
	// --force replaces a file that cannot be read as an index, so only an interruption is an error.
	if err != nil && !o.update {
		return nil, ctx.Err()
	}
	if err == nil && o.update {
		// An index that does not record how its labels were read gets that record, if they are evidently the names of folders.
		indexer.InferReading(old)
	}
	return old, err
}

var errExists = errors.New("exists; --update brings it up to date with the same folder, and --force replaces it")

// existsError refuses to overwrite the index.
func (o *embedOptions) existsError() error { return fmt.Errorf("%s %w", o.out, errExists) }

// shareNode limits this task to its share of the cores, and to one GPU if its node has a task for each GPU. Flags take precedence.
func (o *embedOptions) shareNode(cmd *cobra.Command) error {
	tasks, err := rendezvous.Detect(os.Getenv, 0) // With 0, the number of tasks is the launcher's.
	// LocalSize is the number of tasks on this node. A command that was typed into the shell of srun --pty only seems to have peers.
	if err != nil || tasks.LocalSize < 2 || (tasks.Terminal && rendezvous.InShell()) {
		return nil // This task has the node to itself.
	}
	if !cmd.Flags().Changed("threads") {
		o.threads = tasks.Cores(o.threads)
	}
	// The task keeps its GPUs if --devices has chosen them, if there is at most one, or if its share has several.
	if visible := devices.Visible(); o.devices != 0 || visible < 2 || tasks.Devices(visible) > 1 {
		return nil
	}
	o.devices = 1
	// Package devices chooses the task's GPU by this variable, which numbers the tasks of a node.
	return os.Setenv(devices.LocalRank, strconv.Itoa(tasks.LocalRank))
}

// chooseReading returns how the labels are read. Without flags for that, an old index that is updated, or that has the same images, keeps
// its way of reading them; isRecorded is then true.
func (o *embedOptions) chooseReading(cmd *cobra.Command, model, images string, old *vectors.Table) (reading dataset.Reading, isRecorded bool) {
	keepsReading := o.inheritsFrom(old, images) && old.Reading != nil && !readingIsAsked(cmd)
	if !keepsReading {
		// readingFor returns the flags' reading. Without such flags, the images of the model's own run are read as that run read them.
		reading, _ = readingFor(cmd.Context(), model, images, o.reading)
		return reading, false
	}
	return indexer.Recorded(old.Reading), true
}

// openSource opens all images.
func (o *embedOptions) openSource(cmd *cobra.Command, model, images string, old *vectors.Table) (indexer.Source, error) {
	source, err := o.readSource(cmd, model, images, old)
	if err == nil && old != nil && o.update {
		// A folder named "unlabelled" remains a class if it is one in the old index.
		source.KeepLabels(old)
	}
	return source, err
}

// readSource opens the images with the reading that chooseReading returns.
func (o *embedOptions) readSource(cmd *cobra.Command, model, images string, old *vectors.Table) (indexer.Source, error) {
	reading, isRecorded := o.chooseReading(cmd, model, images, old)
	if !isRecorded {
		return indexer.OpenSource(cmd.Context(), images, reading)
	}
	// ReopenSource also keeps the layout that was detected for the old index, even if the paths now suggest another.
	source, err := indexer.ReopenSource(cmd.Context(), images, reading, old.Reading)
	if r := old.Reading; err != nil && (r.Pattern != "" || r.Label != "") {
		err = fmt.Errorf("%w; the labels were read as those of %s, and --layout auto detects them anew", err, o.out)
	}
	return source, err
}

// inheritsFrom reports whether the new index keeps the settings of an old one, which may be nil. It does if that index is updated,
// or is rebuilt from the same images.
func (o *embedOptions) inheritsFrom(old *vectors.Table, images string) bool {
	return old != nil && (o.update || vfs.Same(old.Data, images))
}
