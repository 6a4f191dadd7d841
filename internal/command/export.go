package command

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/models/huggingface"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
)

// exportOptions are the flags of metrix export.
type exportOptions struct {
	checkpoint, format, output string
	force                      bool
}

func newExport() *cobra.Command {
	var o exportOptions
	cmd := &cobra.Command{
		Use:   "export [CHECKPOINT] --out FILE|FOLDER",
		Short: "Write a model as ONNX, as safetensors, or for timm and transformers",
		Long: `export writes a checkpoint's model for use in other programs.

onnx         the whole model with head and L2 normalisation. The input is a batch of images (N x 3 x height x width,
             float32, RGB, normalised), the output their embeddings (N x dim; the dot product is the cosine
             similarity). The file's metadata describe the preprocessing.
safetensors  the state dict: parameters and running statistics by name. ResNets use torchvision's names.
             embedding.weight and embedding.bias are the whole head, a linear map of the pooled features. For any
             other head, such as one on inner blocks, export says so; use ONNX then. metrix reads the file back.
huggingface  a model folder that timm, transformers, sentence-transformers and metrix load, with preprocessing and a
             model card. The head is the classifier, so the normalised logits are the embeddings. A head on
             inner blocks comes with model code; train with --set model.inner_blocks=no to avoid that.

A failed export leaves no partial file.`,
		Example: `  metrix export runs/demo --out demo.onnx
  metrix export runs/photos --format huggingface --out photos-model
  metrix export facebook/dinov2-small --out dinov2.onnx`,
		Args: cobra.MaximumNArgs(1),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error {
			if err := takeArgs(cmd, args, "checkpoint"); err != nil {
				return cli.Usage(err)
			}
			return o.export(cmd)
		}),
	}
	f := cmd.Flags()
	f.StringVar(&o.checkpoint, "checkpoint", "", checkpointUsage+"; or give it as the argument")
	f.StringVar(&o.format, "format", "", "onnx, safetensors or huggingface (default: by the file extension of --out)")
	f.StringVar(&o.output, "out", "", "file or folder to write (required)")
	f.StringVar(&o.output, "output", "", "the same as --out")
	f.BoolVar(&o.force, "force", false, "replace the file, or the model in the folder, if it exists")
	cmd.MarkFlagsMutuallyExclusive("out", "output")
	return cmd
}

func (o *exportOptions) export(cmd *cobra.Command) error {
	if o.checkpoint == "" {
		return cli.Usage(errors.New("nothing to export: give a checkpoint or a pretrained model (metrix export runs/demo --out demo.onnx)"))
	}
	if o.output == "" {
		return cli.Usage(errors.New("the output file is missing; name it with --out, such as --out model.onnx"))
	}
	format, err := o.pickFormat()
	if err != nil {
		return cli.Usage(err)
	}
	n, err := openNetwork(cmd.Context(), o.checkpoint)
	if err != nil {
		return err
	}
	m, err := n.Exported()
	if err != nil {
		return err
	}
	notes, err := o.write(cmd.Context(), format, n, m)
	if errors.Is(err, weights.ErrExists) {
		return cli.Usage(fmt.Errorf("%w; --force replaces it", err))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return cli.Usage(fmt.Errorf("the folder of %s does not exist; create it or choose another with --out", o.output))
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: %s of %s as %s, %d parameters\n", o.output, m.Network.Name, n.Path, format, m.Network.NumParams())
	for _, note := range notes {
		fmt.Fprintln(cmd.OutOrStdout(), "Note:", note)
	}
	return err
}

// write writes a model in a format, and returns notes on its use. m is what n.Exported has returned.
func (o *exportOptions) write(ctx context.Context, format weights.Format, n *trained.Network, m weights.Model) (notes []string, err error) {
	switch format {
	case huggingface.Format:
		return huggingface.Export(ctx, o.output, n, m, o.force)
	case weights.Safetensors:
		if m, notes, err = n.StateDict(m); err != nil {
			return nil, err
		}
	}
	return notes, weights.Export(o.output, format, m, o.force)
}

func (o *exportOptions) pickFormat() (weights.Format, error) {
	name := o.format
	if name == "" {
		name = strings.TrimPrefix(filepath.Ext(o.output), ".")
	}
	switch f := weights.Format(name); f {
	case weights.ONNX, weights.Safetensors, huggingface.Format:
		return f, nil
	}
	if o.format == "" {
		return "", fmt.Errorf("the format is not clear from the name %s: add --format onnx, safetensors or huggingface", o.output)
	}
	return "", fmt.Errorf("--format is %q; it must be onnx, safetensors or huggingface", o.format)
}
