package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/audit"
	"github.com/metrixml/metrix/internal/embeddings/evalset"
	"github.com/metrixml/metrix/internal/embeddings/indexer"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// auditOptions are the flags of metrix audit.
type auditOptions struct {
	encoding                        // the flags that choose the model's engine, precision and threads; its method open makes the encoder
	checkpoint, out string          // the model, and the output folder
	reading         dataset.Reading // --layout, --pattern and --label
	worst           int             // the most findings of each kind that are listed
	relabel, json   bool
}

// newAudit builds metrix audit.
func newAudit() *cobra.Command {
	o := auditOptions{worst: 100}
	cmd := &cobra.Command{
		Use:   "audit CHECKPOINT DATA --out FOLDER",
		Short: "Find mislabelled images, classes to merge, and near-duplicates",
		Long: `audit embeds a dataset and writes to FOLDER:

  index.html    likely mislabelled images, classes to merge, and near-duplicates across classes and splits,
                with their nearest neighbours as evidence
  clean.csv     the dataset as a table without the clearly mislabelled images, for metrix train --data
  vectors.npy   the embeddings, for metrix search

On the page, you can review the other labels and save an updated table. With --relabel, clearly mislabelled
images get their predicted class instead of being dropped.`,
		Example: `  metrix audit runs/photos photos --out audit
  metrix train recipe.yaml --data audit/clean.csv`,
		Args: cobra.RangeArgs(1, 2),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error {
			// Without --checkpoint, the first argument must be the model. If it is evidently something else, checkModelFirst's error shows
			// the corrected command.
			if o.checkpoint == "" {
				if err := checkModelFirst(cmd, args); err != nil {
					return cli.Usage(err)
				}
			}
			// The last argument is the dataset. An argument before it is the model, which --checkpoint may name instead.
			// takeArgs sets that flag from the argument, and refuses to be given both.
			if err := takeArgs(cmd, args[:len(args)-1], "checkpoint"); err != nil {
				return cli.Usage(err)
			}
			if o.checkpoint == "" {
				return cli.Usage(fmt.Errorf("the model is missing; write: metrix audit CHECKPOINT %s --out FOLDER", quote(args[0])))
			}
			return o.audit(cmd, args[len(args)-1])
		}),
	}
	f := cmd.Flags()
	f.StringVar(&o.checkpoint, "checkpoint", "", checkpointUsage)
	f.StringVar(&o.out, "out", "", "folder to write (required)")
	readingFlags(f, &o.reading)
	f.Func("worst", "maximum `length` of each list that is shown; counts and clean.csv cover all (default 100)", cli.Positive(&o.worst))
	f.BoolVar(&o.relabel, "relabel", false, "in clean.csv, give clearly mislabelled images their predicted class instead of dropping them")
	f.BoolVar(&o.json, "json", false, "print the lists as one JSON object")
	// These two methods of encoding add --engine, --precision, --threads and --fit.
	o.flags(f)
	o.fitFlag(f)
	_ = cmd.MarkFlagRequired("out") // the flag exists
	return cmd
}

// The files of an audit.
const (
	auditPage    = "index.html"
	auditTable   = "clean.csv"
	auditVectors = "vectors.npy"
)

// checkOut refuses a folder that has an audit.
func (o *auditOptions) checkOut() error {
	if _, err := os.Lstat(filepath.Join(o.out, auditPage)); err == nil {
		return cli.Usage(fmt.Errorf("%s contains an audit; choose another folder with --out, or delete it", o.out))
	}
	return nil
}

// audit embeds the dataset into the output folder, examines the embeddings, and writes the cleaned table and the page.
func (o *auditOptions) audit(cmd *cobra.Command, data string) (err error) {
	ctx := cmd.Context()
	// If --out is in an object store, OpenMirror replaces o.out by a local folder, which Close uploads. For a disk, the mirror is nil,
	// and its methods still work.
	mirror, err := rundir.OpenMirror(ctx, &o.out)
	if err != nil {
		return cli.Usage(err)
	}
	defer func() { err = errors.Join(err, mirror.Close(ctx)) }()
	if err := o.checkOut(); err != nil {
		return err
	}
	// runUsesHalves says that the model's run has split the classes of this dataset into a training half and a test half.
	reading, runUsesHalves := readingFor(cmd.Context(), o.checkpoint, data, o.reading)
	set, err := reading.OpenContext(cmd.Context(), data)
	if err != nil {
		return cli.Usage(err)
	}
	defer set.Close()
	if set.Layout == dataset.LayoutPack {
		return cli.Usage(fmt.Errorf("%s is a pack, and clean.csv could not name its images; give the folder that it was made from", data))
	}
	defer processors.Spare(o.threads)()
	e, err := o.open(ctx, cmd, o.checkpoint, nil) // e is the model, ready to embed. nil says that no index decides its settings.
	if err != nil {
		return err
	}
	defer e.Close()
	// Deliver returns a view of the set that decodes its images as the model's training did.
	if set, err = e.Deliver(set); err != nil {
		return cli.Usage(err)
	}
	inform(cmd, set.LeftOut()) // This says which images are left out, if any are.
	// sourceTable is the whole dataset as a CSV table, from which clean.csv is derived. With an empty report, it omits no image as
	// unreadable.
	sourceTable, err := set.Table(&dataset.Report{})
	if err != nil {
		return cli.Usage(err)
	}
	// This warns if a pretrained model's centre crop discards much of the images. addSqueeze is its advice, to add --fit squeeze.
	warnOfCrop(cmd, e.Network, addSqueeze, set.Train, set.Test)
	// A halved set has no splits of its own: only the order of the class names divides it into Train and Test.
	isHalved := set.Halved
	// Unless the model's run has used those halves, all images become one split, so that clean.csv gets no splits.
	if isHalved && !runUsesHalves {
		// The pool has the images of both halves. They all become the test split, and the training split is empty.
		noImages := set.Pool().Select(nil)
		set = set.Divide(noImages, set.Pool())
	}
	view := newPrinter(cmd, o.json) // With --json, the printer writes to standard error.
	// The counter shows the progress that is reported to the context from watch. After a signal, its method interrupted says how to resume.
	progress := &counter{view: view}
	target, err := o.openVectors(ctx)
	if err != nil {
		return err
	}
	defer target.Close()
	if err := o.checkOut(); err != nil { // Another audit may have finished before the target kept other commands out.
		return err
	}
	// Any number of images may be unreadable (SkipBroken). The last argument of Write, nil, says that no old index is updated.
	source := indexer.Source{Set: set, Data: data, Reading: reading, Halves: runUsesHalves, SkipBroken: true}
	if err := indexer.Write(progress.watch(ctx), e, progress, source, target, nil); err != nil {
		return progress.interrupted(err)
	}
	// An image is compared only with the classes of its own split, unless the splits are mere halves or share classes.
	acrossSplits := isHalved || len(set.ClassesInBoth()) > 0
	r, err := o.examine(cmd, progress, set, sourceTable, acrossSplits)
	if err != nil {
		return err
	}
	if o.json {
		return printJSON(cmd.OutOrStdout(), r)
	}
	return o.showCounts(view, r, mirror)
}

// openVectors makes the output folder, and opens the file of the embeddings in it.
func (o *auditOptions) openVectors(ctx context.Context) (*vectors.Target, error) {
	if err := rundir.Make(o.out); err != nil {
		return nil, err
	}
	file := filepath.Join(o.out, auditVectors)
	// Unshare replaces a link by a private copy. The target would write through the link, into a file that the user has not named.
	if err := disk.Unshare(file); err != nil {
		return nil, err
	}
	return vectors.OpenTarget(ctx, file, parts.Task{}) // The zero Task works alone, even under a launcher.
}

// examine audits the embeddings in the output folder, and writes the cleaned table and the page. sourceTable lists the images of set.
// acrossSplits says that an image is compared with the classes of all splits.
func (o *auditOptions) examine(cmd *cobra.Command, progress *counter, set *dataset.Set, sourceTable []byte, acrossSplits bool) (*audit.Report, error) {
	index, err := vectors.Read(filepath.Join(o.out, auditVectors))
	if err != nil {
		return nil, err
	}
	// The audit reads the image files again, by the paths in the index.
	images, err := serve.OpenImages(&index.Table)
	if err != nil {
		return nil, err
	}
	defer images.Close()
	r, err := audit.Examine(progress.watch(cmd.Context()), index, images, acrossSplits, o.worst, o.threads)
	if err != nil {
		return nil, progress.interrupted(err)
	}
	// The cleaned table is sourceTable with the clearly wrong labels removed, or with --relabel replaced.
	table, err := r.Table(index, sourceTable, o.relabel, set.Train, set.Test)
	if err != nil {
		return nil, err
	}
	if err := disk.WriteFile(filepath.Join(o.out, auditTable), table.CSV); err != nil {
		return nil, err
	}
	if err := r.WritePage(filepath.Join(o.out, auditPage), index, images, table); err != nil {
		return nil, err
	}
	if evalset.TrainedOn(&index.Table) {
		stderrEvents(cmd).Warnf("the model was trained on images of this dataset, and may have memorised wrong labels. Audit with a pretrained model too, such as facebook/dinov2-small.")
	}
	return r, nil
}

// showCounts says what an audit has found, and where its files are. mirror is that of the output folder, or nil. Its
// method Address gives a local file's URL in the object store, and without a store the path itself.
func (o *auditOptions) showCounts(view *printer, r *audit.Report, mirror *rundir.Mirror) error {
	page, table := mirror.Address(filepath.Join(o.out, auditPage)), mirror.Address(filepath.Join(o.out, auditTable))
	view.events().Detailf("%d likely mislabelled images, %d pairs of classes to merge, %d near-duplicates", r.Counts.Suspects, r.Counts.Pairs, r.Counts.Copies)
	view.events().Detailf("%d labels are clearly wrong; review the others on the page", r.Counts.Sure)
	if max(r.Counts.Suspects, r.Counts.Pairs, r.Counts.Copies) > o.worst {
		view.events().Detailf("The page shows the worst %d of each kind; --worst shows more. The table covers all.", o.worst)
	}
	view.events().Detailf("page        %s\ntable       %s, for metrix train --data", page, table)
	// The last line suggests the next command, metrix train.
	return view.Show(view.next("train", table))
}
