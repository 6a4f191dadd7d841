package weights

import (
	"archive/zip"
	"bufio"
	"fmt"
	"io"
	"path"
	"strings"
)

// records are the files of a zip archive by name without the leading folder.
type records map[string]*zip.File

// openZip opens the format since PyTorch 1.6: NAME/data.pkl, and NAME/data/KEY for each storage. A storage is the
// array of numbers behind one or more tensors. openZip reads only the pickle, which describes the tensors.
func openZip(r *io.SectionReader) (torchFile, error) {
	archive, err := zip.NewReader(r, r.Size())
	if err != nil {
		return torchFile{}, fmt.Errorf("the zip archive cannot be read: %w", err)
	}
	z := records{}
	for _, f := range archive.File {
		_, name, _ := strings.Cut(path.Clean(f.Name), "/")
		z[name] = f
	}
	if z["constants.pkl"] != nil {
		return torchFile{}, fmt.Errorf("it is a TorchScript program: save model.state_dict() with torch.save instead")
	}
	if z["data.pkl"] == nil {
		return torchFile{}, fmt.Errorf("it is a zip archive that torch.save did not write; unpack it, and give the weights or the folder that it contains")
	}
	p, err := z.open("data.pkl")
	if err != nil {
		return torchFile{}, err
	}
	defer p.Close() //nolint:errcheck // nothing was written
	root, err := unpickle(bufio.NewReader(p), storages{}.persistent)
	return torchFile{root, z.fill}, err
}

// open opens a record. PyTorch does not compress, so a record cannot be larger than the file.
func (z records) open(name string) (io.ReadCloser, error) {
	f := z[name]
	if f == nil || f.Method != zip.Store {
		return nil, fmt.Errorf("the zip archive has no uncompressed record %s, which torch.save writes", name)
	}
	return f.Open()
}

// fill reads the numbers of the wanted storages from their records.
func (z records) fill(wanted []*storage) error {
	for _, s := range wanted {
		r, err := z.open(path.Join("data", s.key))
		if err != nil {
			return err
		}
		err = s.read(r)
		// One more read must meet the end of the record, where package zip also verifies the checksum.
		_, endErr := io.CopyN(io.Discard, r, 1)
		if err == nil && endErr != io.EOF {
			err = fmt.Errorf("its record is corrupt or longer than its tensors say")
		}
		_ = r.Close() // nothing was written
		if err != nil {
			return fmt.Errorf("storage %.40q: %w", s.key, err)
		}
	}
	return nil
}
