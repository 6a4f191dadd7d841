package weights

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Load reads the tensors of a state dict from a safetensors file or from one of torch.save's formats, which it detects from
// the contents. Values are converted to float32. It executes nothing. It allocates at most a small multiple of the file's size,
// plus 200 MiB for the worst pickle that it accepts. An error names the file and says what is wrong with it.
func Load(path string) ([]checkpoint.Tensor, error) {
	f, size, err := disk.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("weights: %s is missing: %w", path, fs.ErrNotExist)
	}
	if err != nil {
		return nil, fmt.Errorf("weights: %w", err)
	}
	defer f.Close() //nolint:errcheck // nothing was written
	tensors, err := load(io.NewSectionReader(f, 0, size))
	if err != nil {
		return nil, fmt.Errorf("weights: %s cannot be read: %w", path, err)
	}
	return tensors, nil
}

func load(r *io.SectionReader) ([]checkpoint.Tensor, error) {
	const tarHeaderBytes, tarMagicOffset = 512, 257
	head := make([]byte, tarHeaderBytes)
	n, err := r.ReadAt(head, 0)
	if err != nil && err != io.EOF {
		return nil, err
	}
	head = head[:n]
	// The formats show by their first bytes: a zip archive, a tar archive, a JSON header after its length, and a pickle's protocol.
	switch {
	case disk.IsLFSPointer(head):
		return nil, errors.New("it is a pointer of Git LFS in place of the weights; fetch them with `git lfs pull`")
	case bytes.HasPrefix(head, []byte("PK\x03\x04")):
		return readTorch(openZip, r)
	case len(head) == tarHeaderBytes && bytes.HasPrefix(head[tarMagicOffset:], []byte("ustar")):
		return nil, fmt.Errorf("it is a tar archive; unpack it, unless it is of PyTorch before 0.1.10 (2017), whose files are not read: " +
			"save it again in Python, torch.save(torch.load(FILE, weights_only=False), FILE)")
	case len(head) > lengthBytes && head[lengthBytes] == '{':
		return checkpoint.ReadTensors(r, r.Size())
	case bytes.HasPrefix(head, []byte("\x80")):
		return readTorch(openStream, r)
	}
	if kind := disk.Archive(head); kind != "" {
		return nil, fmt.Errorf("it is %s; unpack it, and give the weights that it contains", kind)
	}
	return nil, fmt.Errorf("it is neither a safetensors file nor one that PyTorch's torch.save wrote")
}
