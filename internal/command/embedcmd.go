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
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// embedOptions are the flags of metrix embed.
type embedOptions struct {
	encoding
	out           string
	reading       dataset.Reading
	force, update bool
	skipBroken    bool
	// guardsRebuild keeps --update --force from removing many images when another model rebuilds the index. The Python package
	// sets it unless it is given remove=True.
	guardsRebuild bool
}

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
	o.flags(f)
	o.fitFlag(f)
	o.devicesFlag(f, "all")
	_ = cmd.MarkFlagRequired("out") // the flag exists
	return cmd
}

// errBegunOtherwise says that an unfinished index cannot be continued in bf16, which was chosen as a pretrained model's default.
var errBegunOtherwise = errors.New("it was begun with other settings")

// embed writes the index. If an earlier release or another processor has begun the index in f32, it is continued in f32.
// The names of the index's parts contain only a hash of the precision, so only a failed attempt in bf16 reveals that case.
func (o *embedOptions) embed(cmd *cobra.Command, folder, images string) error {
	inF32 := *o
	inF32.precision = "f32"
	err := o.write(cmd, folder, images)
	if !errors.Is(err, errBegunOtherwise) {
		return err
	}
	stderrEvents(cmd).Noticef("the unfinished %s cannot be continued in bf16, so f32 is tried.", o.out)
	return inF32.write(cmd, folder, images)
}

// choseBF16 reports whether the encoder computes in bf16 only because this processor supports it. followed is the old index whose
// settings the encoder takes over, or nil.
func (o *embedOptions) choseBF16(e *encoder.Encoder, followed *vectors.Table) bool {
	ofIndex := followed != nil && followed.Network == e.Maker.Network
	return o.precision == "" && !ofIndex && e.Network.HasNoRun() && e.Recipe.Engine.Precision == "bf16"
}

// write opens the output, the images and the model, and embeds the images. It returns errBegunOtherwise if f32 should be tried.
func (o *embedOptions) write(cmd *cobra.Command, folder, images string) error {
	ctx := bucket.ShareClients(cmd.Context())
	target, err := vectors.OpenTarget(ctx, o.out, rendezvous.Task(os.Getenv))
	if err != nil {
		return cli.Usage(err)
	}
	defer target.Close()
	old, err := o.old(ctx, target)
	if err != nil {
		return cli.Usage(err)
	}
	reading, _ := o.labels(cmd, folder, images, old)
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
		source, err = o.openSource(cmd, folder, images, old)
		if err != nil {
			return cli.Usage(err)
		}
		defer source.Close()
	}
	// The encoder takes over the fit and the precision of an old index that is updated, or that is rebuilt from the same images.
	followed := old
	if !o.update && !isOf(old, images) {
		followed = nil
	}
	if err := o.shareNode(cmd); err != nil {
		return err
	}
	defer cli.SpareProcessor(o.threads)()
	e, err := o.open(ctx, cmd, folder, followed)
	if err != nil {
		return err
	}
	defer e.Close()
	choseBF16 := o.choseBF16(e, followed)
	// An unfinished index of this model in f32 is continued in f32, instead of being begun again.
	if choseBF16 && vectors.CanResume(target.Address, e.Maker, e.Dim, "f32") {
		return errBegunOtherwise
	}
	update, err := o.updateOf(cmd, e, old)
	if err != nil {
		return cli.Usage(err)
	}
	view := newPrinter(cmd, false)
	progress := &counter{view: view}
	if pieces != nil {
		// Sample gets some of the images, for the warning about cropping. Whole is the fallback that opens all images at once.
		pieces.SkipBroken = o.skipBroken
		pieces.Sample = func(set *dataset.Set) { sayCrop(cmd, e.Network, rebuildSqueeze, set.Test) }
		pieces.Whole = func() (indexer.Source, error) {
			source, err := o.openSource(cmd, folder, images, old)
			if err != nil {
				return source, cli.Usage(err)
			}
			err = deliverSource(cmd, view, e, &source)
			return source, err
		}
		err = pieces.Write(progress.watch(ctx), e, progress, target, update)
	} else if err = deliverSource(cmd, view, e, &source); err == nil {
		source.SkipBroken = o.skipBroken
		err = indexer.Write(progress.watch(ctx), e, progress, source, target, update)
	}
	// ErrOther says that the unfinished parts of the index were written with other settings, perhaps in f32.
	if choseBF16 && errors.Is(err, parts.ErrOther) {
		return errBegunOtherwise
	}
	if err != nil {
		return progress.interrupted(err)
	}
	return view.Show(view.next("serve", folder, "--index", o.out))
}

// updateOf decides from the flags whether the old index is updated, replaced or protected. old is nil if there is none.
func (o *embedOptions) updateOf(cmd *cobra.Command, e *encoder.Encoder, old *vectors.Table) (*indexer.Update, error) {
	switch {
	// Only one of several tasks gets here (see old). It refuses the index, unless the other tasks of its job have just written it.
	case old != nil && !o.update && !o.force:
		return &indexer.Update{Old: old, Replaces: true, Refusal: o.exists()}, nil
	case old != nil:
		mismatch := e.Check(o.out, old)
		if mismatch != nil && !o.force {
			return nil, fmt.Errorf("%w: --force does it", mismatch)
		}
		// Replaces embeds all images anew, and then the old index serves only to refuse the removal of many images. Force allows any number
		// of relabelled images, and Removes any number of removed ones. ToRemove is the advice in that refusal. Rereads says that flags have
		// chosen how the labels are read, so they may differ from the old ones.
		update := &indexer.Update{
			Old: old, Force: o.force, Rereads: readingIsAsked(cmd), Replaces: mismatch != nil || !o.update,
			Removes: o.update && o.force, ToRemove: "give --update --force",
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

// deliverSource sets up the images of a source to be decoded as the model needs them. It prints notes on images that are left out
// or heavily cropped.
func deliverSource(cmd *cobra.Command, view *printer, e *encoder.Encoder, source *indexer.Source) error {
	set, err := e.Deliver(source.Set)
	if err != nil {
		return cli.Usage(err)
	}
	source.Set = set
	if text := set.LeftOut(); text != "" {
		view.events().Detailf("%s", text)
	}
	sayCrop(cmd, e.Network, rebuildSqueeze, set.Train, set.Test, set.Rest)
	return nil
}

// old reads the index that is to be updated or replaced. It returns nil if there is no file, or if the file to be replaced is no index.
func (o *embedOptions) old(ctx context.Context, target *vectors.Target) (*vectors.Table, error) {
	switch {
	case !target.Exists:
		return nil, nil
	case !o.update && !o.force && target.Task.Alone():
		return nil, o.exists()
	}
	read := target.Header // One of several tasks may start late, and then needs only the header.
	if target.Task.Alone() {
		read = target.Old
	}
	old, err := read(ctx)
	if errors.Is(err, bucket.ErrAway) {
		return nil, err
	}
	if !o.update && !o.force && (err != nil || old.Plan == "") { // An index with a Plan may be the work of this job's other tasks.
		return nil, o.exists()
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

func (o *embedOptions) exists() error { return fmt.Errorf("%s %w", o.out, errExists) }

// shareNode limits this task to its share of the cores, and to one GPU if its node has a task for each GPU. Flags take precedence.
func (o *embedOptions) shareNode(cmd *cobra.Command) error {
	job, err := rendezvous.Detect(os.Getenv, 0)
	if err != nil || job.LocalSize < 2 || job.Terminal && rendezvous.InShell() {
		return nil // This task works alone.
	}
	if !cmd.Flags().Changed("threads") {
		o.threads = job.Cores(o.threads)
	}
	// The task keeps its GPUs if --devices has chosen them, if there is at most one, or if its share has several.
	if visible := devices.Visible(); o.devices != 0 || visible < 2 || job.Devices(visible) > 1 {
		return nil
	}
	o.devices = 1
	return os.Setenv(devices.LocalRank, strconv.Itoa(job.LocalRank))
}

// labels returns how the labels are read. Without flags for that, an old index that is updated, or that has the same images, keeps
// its way of reading them; recorded is then true.
func (o *embedOptions) labels(cmd *cobra.Command, model, images string, old *vectors.Table) (reading dataset.Reading, recorded bool) {
	if old == nil || old.Reading == nil || readingIsAsked(cmd) || !o.update && !isOf(old, images) {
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

// readSource opens the images with the reading that labels returns.
func (o *embedOptions) readSource(cmd *cobra.Command, model, images string, old *vectors.Table) (indexer.Source, error) {
	reading, recorded := o.labels(cmd, model, images, old)
	if !recorded {
		return indexer.OpenSource(cmd.Context(), images, reading)
	}
	source, err := indexer.ReopenSource(cmd.Context(), images, reading, old.Reading)
	if r := old.Reading; err != nil && (r.Pattern != "" || r.Label != "") {
		err = fmt.Errorf("%w; the labels were read as those of %s, and --layout auto detects them anew", err, o.out)
	}
	return source, err
}

// isOf reports whether an index, which may be nil, was made of the images at a path.
func isOf(index *vectors.Table, images string) bool {
	return index != nil && vfs.Same(index.Data, images)
}
