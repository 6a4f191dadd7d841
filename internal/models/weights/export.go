package weights

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/model"
)

// Format is a kind of file that a network is exported to. The empty Format means Safetensors.
type Format string

const (
	// Safetensors holds parameters and running statistics by name: torchvision's names for ResNets,
	// "embedding.weight" and "embedding.bias" for the head.
	Safetensors Format = "safetensors"
	// ONNX holds the network itself, from normalised images to unit embeddings.
	ONNX Format = "onnx"
)

// Model is a network with its values.
type Model struct {
	// Network describes the layers, and where each parameter and statistic lies in its block.
	Network *model.Network
	// Params and Buffers are the flat blocks of parameters and of running statistics, in the network's canonical order.
	Params, Buffers []float32
	// Metadata is written to an ONNX file's metadata_props, and to the header of a safetensors file.
	Metadata map[string]string
	// Extra has tensors that a safetensors file stores after the network's own, such as those from before LoRA was merged.
	// An ONNX file lacks them, and check does not look at them.
	Extra []checkpoint.Tensor
}

// check returns an error if the model cannot be written: its blocks are too short, or a value is NaN or Inf.
func (m Model) check() error {
	if err := checkBlocks(m.Network, m.Params, m.Buffers); err != nil {
		return err
	}
	for _, t := range Tensors(m.Network, m.Params, m.Buffers) {
		for _, v := range t.Data {
			if f := float64(v); math.IsNaN(f) || math.IsInf(f, 0) {
				return fmt.Errorf("%s has a NaN or Inf value: the training has diverged", t.Name)
			}
		}
	}
	return nil
}

// Tensors are the parameters and statistics of a network by name, as views of the two blocks. They share the blocks' memory, so a change
// to a tensor's Data changes the block.
func Tensors(n *model.Network, params, buffers []float32) []checkpoint.Tensor {
	out := make([]checkpoint.Tensor, 0, len(n.Params)+len(n.Buffers))
	for _, p := range n.Params {
		out = append(out, checkpoint.Tensor{Name: p.Name, Shape: p.Shape, Data: p.Slice(params)})
	}
	for _, b := range n.Buffers {
		out = append(out, checkpoint.Tensor{Name: b.Name, Shape: b.Shape, Data: b.Slice(buffers)})
	}
	return out
}

// write writes the model to w.
func write(w io.Writer, format Format, m Model) error {
	if err := m.check(); err != nil {
		return err
	}
	if format != "" && format != Safetensors && format != ONNX {
		return fmt.Errorf("the format %q is unknown: use %s or %s", format, Safetensors, ONNX)
	}
	if format == ONNX {
		return writeONNX(w, m)
	}
	if len(m.Metadata) > 0 {
		// WriteTensors takes no metadata, so this writer adds it to the header as the file passes through.
		w = &withMetadata{w: w, metadata: m.Metadata}
	}
	return checkpoint.WriteTensors(w, append(Tensors(m.Network, m.Params, m.Buffers), m.Extra...))
}

// ErrExists is returned by Export for a file that is there and must not be overwritten.
var ErrExists = errors.New("the file exists")

// Export writes the model to a file atomically: into a temporary file beside it, which is synced to the disk and then
// renamed. An existing file is replaced only if overwrite is true.
func Export(path string, format Format, m Model, overwrite bool) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("weights: export to %s: %w", path, err)
		}
	}()
	// Claim keeps other commands from writing the path, and fails if one is doing so. Otherwise two exports at once could both find that
	// the file does not exist, and one would replace the other's.
	if !overwrite {
		release, err := disk.Claim(path)
		if err != nil {
			return err
		}
		defer release()
	}
	if err := checkWritable(path, overwrite); err != nil {
		return err
	}
	// WriteOutput makes the temporary file f, and renames it if the function succeeds. A symbolic link at path usually stays.
	return disk.WriteOutput(path, func(f *os.File) error { return errors.Join(write(f, format, m), f.Sync()) })
}

// checkWritable refuses a path that is a folder, or that exists and may not be overwritten. It does not check permissions.
func checkWritable(path string, overwrite bool) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("it is a folder")
	case !overwrite:
		return ErrExists
	}
	return nil
}
