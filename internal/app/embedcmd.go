package app

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// embedOptions are the flags of metrix embed.
type embedOptions struct {
	encoding
	out           string
	reading       dataset.Reading
	force, update bool
}

func newEmbed() *cobra.Command {
	var o embedOptions
	cmd := &cobra.Command{
		Use:   "embed CHECKPOINT IMAGES --out FILE",
		Short: "Write the embeddings of a folder of images to a file",
		Long: `embed writes each image's L2-normalised embedding to a file, with its path, class and split.

CHECKPOINT is a pretrained model such as facebook/dinov2-small, a run's folder (its best checkpoint), a folder of
checkpoints (the newest), or one checkpoint. IMAGES is a folder of images, with or without labels, or any other dataset
(docs/guides/search.md).

--update embeds only new and changed images, and removes deleted ones from the file. It reads labels as the first
command did, unless --layout, --pattern or --label is given. Removing many images, or updating from a different
folder, also needs --force. After an interruption, the same command resumes. Unreadable images are reported and
skipped, or keep their existing embedding. The file stores hashes of the model and the preprocessing, so that
embeddings of different models are never mixed.`,
		Example: `  metrix embed facebook/dinov2-small photos --out photos.npy
  metrix embed runs/photos photos --out photos.npy --update`,
		Args: ordered(cobra.ExactArgs(2)),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error { return o.embed(cmd, args[0], args[1]) }),
	}
	f := cmd.Flags()
	f.StringVar(&o.out, "out", "", "file to write: FILE.npy or FILE.parquet (required)")
	readingFlags(f, &o.reading)
	f.BoolVar(&o.force, "force", false, "replace the file if it exists; with --update, remove or relabel any number of images")
	f.BoolVar(&o.update, "update", false, "update the file if it exists, embedding only new and changed images")
	o.flags(f)
	o.devicesFlag(f, "all")
	_ = cmd.MarkFlagRequired("out") // the flag exists
	return cmd
}

func (o *embedOptions) embed(cmd *cobra.Command, folder, images string) error {
	ctx := cmd.Context()
	release, err := disk.Claim(o.out)
	if err != nil {
		return err
	}
	defer release()
	known, err := o.known()
	if err != nil {
		return cli.Usage(err)
	}
	asked := readingIsAsked(cmd)
	var source serve.Source
	if known != nil && known.Reading != nil && !asked {
		source, err = serve.ReopenSource(images, known.Reading)
	} else {
		reading, _ := readingFor(folder, images, o.reading)
		source, err = serve.OpenSource(images, reading)
	}
	if err != nil {
		return cli.Usage(err)
	}
	defer source.Close()
	e, err := o.open(ctx, cmd, folder, known)
	if err != nil {
		return err
	}
	defer e.Close()
	var update *serve.Update
	if known != nil {
		if err := e.Check(o.out, known); err == nil {
			update = &serve.Update{Old: known, Force: o.force, Rereads: asked}
		} else if !o.force {
			return cli.Usage(fmt.Errorf("%w: --force does it", err))
		}
	}
	if source.Set, err = e.Deliver(source.Set); err != nil {
		return cli.Usage(err)
	}
	say := newPrinter(cmd, false)
	if text := source.LeftOut(); text != "" {
		say.line("%s", text)
	}
	progress := &counter{say: say}
	if err := e.WriteIndex(progress.watch(ctx), progress, source, o.out, update); err != nil {
		return progress.interrupted(err)
	}
	say.next("serve", folder, "--index", o.out)
	return nil
}

// known reads the file that is to be brought up to date; nil: there is none.
func (o *embedOptions) known() (*vectors.Table, error) {
	switch _, err := os.Lstat(o.out); {
	case err != nil || o.force && !o.update:
		return nil, nil
	case !o.update:
		return nil, fmt.Errorf("%s exists; --update brings it up to date with the same folder, and --force replaces it", o.out)
	}
	return vectors.ReadTable(o.out)
}
