package weights

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
)

// streamMagic is the magic number in the first pickle, in the form that the function long returns.
const streamMagic = "\x6c\xfc\x9c\x46\xf9\x20\x6a\xa8\x50\x19"

// openStream opens the format of PyTorch 0.1.10 to 1.5: the pickles of a magic number, of the
// protocol's version, of the system's properties, of the object and of the list of its storages'
// keys; then the storages in that order, each an 8-byte count and its values.
func openStream(section *io.SectionReader) (torchFile, error) {
	r, all := bufio.NewReaderSize(section, 1<<20), storages{}
	const magicPickle, objectPickle = 0, 3
	var values [objectPickle + 1]any
	for i := range values {
		var err error
		values[i], err = unpickle(r, all.persistent)
		if err != nil {
			return torchFile{}, err
		}
		if i == magicPickle && values[i] != streamMagic {
			return torchFile{}, fmt.Errorf("it is a pickle, but not one that torch.save wrote")
		}
	}
	return torchFile{values[objectPickle], func(wanted []*storage) error { return fillStream(r, all, wanted) }}, nil
}

// fillStream reads the data of the wanted storages and skips the others. The storages follow each other in the stream.
func fillStream(r *bufio.Reader, all storages, wanted []*storage) error {
	keys, err := unpickle(r, nil)
	if err != nil {
		return err
	}
	for _, k := range items(keys) {
		key, _ := k.(string)
		s := all[key]
		if s == nil {
			return fmt.Errorf("the list of storages names %.40q, which no tensor has", key)
		}
		var count int64
		if err := binary.Read(r, binary.LittleEndian, &count); err != nil || count != int64(s.size) {
			return fmt.Errorf("storage %.40q is not there with the %d values that its tensors say", key, s.size)
		}
		if !s.wanted {
			_, err = io.CopyN(io.Discard, r, count*int64(s.kind.width))
		} else {
			err = s.read(r)
		}
		if err != nil {
			return fmt.Errorf("storage %.40q: %w", key, err)
		}
	}
	for _, s := range wanted {
		if s.data == nil {
			return fmt.Errorf("storage %.40q is not in the file", s.key)
		}
	}
	return nil
}
