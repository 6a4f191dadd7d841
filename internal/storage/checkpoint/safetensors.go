package checkpoint

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
)

// A safetensors file has three parts: the length of its header as 8 bytes, the header, and the values of all tensors without gaps.
// Numbers are little-endian. The header is a JSON object with a span for each tensor's name. Its key metadataKey is reserved.

// Tensor is a named array of float32 in row-major order. An empty shape is a single value.
type Tensor struct {
	Name  string
	Shape []int
	Data  []float32
}

// These constants limit the size of a header, and the dimensions of a tensor. A ResNet-50 with its optimizer has a header of 40 KiB.
const (
	maxHeaderBytes = 16 << 20
	maxDimensions  = 16
)

// span is what the header says of a tensor: the type of its values, its shape, and where its data begins and ends.
type span struct {
	DType   string   `json:"dtype"`
	Shape   []int64  `json:"shape"`
	Offsets [2]int64 `json:"data_offsets"` // bytes, from the end of the header
}

// WriteTensors writes tensors to w as a safetensors file of type F32, in the given order. Names
// must differ and not be empty, and each shape must describe its data.
func WriteTensors(w io.Writer, tensors []Tensor) error {
	header, err := encodeHeader(tensors)
	if err != nil {
		return err
	}
	b := bufio.NewWriterSize(w, 1<<20)
	if err := binary.Write(b, binary.LittleEndian, uint64(len(header))); err != nil {
		return err
	}
	if _, err := b.Write(header); err != nil {
		return err
	}
	for _, t := range tensors {
		for part := range slices.Chunk(t.Data, 1024) {
			raw := b.AvailableBuffer()
			for _, v := range part {
				raw = binary.LittleEndian.AppendUint32(raw, math.Float32bits(v))
			}
			if _, err := b.Write(raw); err != nil {
				return err
			}
		}
	}
	return b.Flush()
}

// encodeHeader checks the tensors, and returns their header. It keeps their order, which encoding a map would not, and pads with
// spaces to a multiple of 8 bytes, as the format asks.
func encodeHeader(tensors []Tensor) ([]byte, error) {
	header := []byte{'{'}
	seen := map[string]bool{}
	offset := int64(0)
	for i, t := range tensors {
		valueCount, err := elementCount(t.Shape)
		if err != nil {
			return nil, fmt.Errorf("tensor %q: %w", t.Name, err)
		}
		switch {
		case t.Name == "" || t.Name == metadataKey || seen[t.Name]:
			return nil, fmt.Errorf("tensor %d is named %q, which is empty, reserved or taken", i, t.Name)
		case valueCount != int64(len(t.Data)):
			return nil, fmt.Errorf("tensor %q has shape %v for %d values", t.Name, t.Shape, len(t.Data))
		}
		seen[t.Name] = true
		// A value takes 4 bytes. Shape must not be nil, or an empty one would be written as null.
		s := span{DType: "F32", Shape: []int64{}, Offsets: [2]int64{offset, offset + 4*valueCount}}
		for _, d := range t.Shape {
			s.Shape = append(s.Shape, int64(d))
		}
		offset = s.Offsets[1]
		name, err := json.Marshal(t.Name)
		if err != nil {
			return nil, fmt.Errorf("tensor %q: %w", t.Name, err)
		}
		encoded, err := json.Marshal(s)
		if err != nil {
			return nil, fmt.Errorf("tensor %q: %w", t.Name, err)
		}
		if i > 0 {
			header = append(header, ',')
		}
		header = append(append(append(header, name...), ':'), encoded...)
	}
	header = append(header, '}')
	for len(header)%8 != 0 {
		header = append(header, ' ')
	}
	if len(header) > maxHeaderBytes {
		return nil, fmt.Errorf("the header of %d tensors takes %d bytes; at most %d are allowed", len(tensors), len(header), maxHeaderBytes)
	}
	return header, nil
}

// ReadTensors reads a safetensors file of exactly size bytes from r, in the order of its data.
// Types F32, F64, F16, BF16 and the integers are converted to float32. An error says what is wrong
// with the file. size must be the true size of r, since it bounds what is allocated.
func ReadTensors(r io.Reader, size int64) ([]Tensor, error) { return readTensorsInto(r, size, nil) }

// readTensorsInto is like ReadTensors, but reads a tensor into dst[name] if that has the right length. dst may be nil.
func readTensorsInto(r io.Reader, size int64, dst map[string][]float32) ([]Tensor, error) {
	b := bufio.NewReaderSize(r, 1<<20)
	entries, err := readHeader(b, size)
	if err != nil {
		return nil, err
	}
	tensors := make([]Tensor, len(entries))
	for i, e := range entries {
		if tensors[i], err = e.read(b, dst[e.name]); err != nil {
			return nil, err
		}
	}
	_, err = b.ReadByte()
	if err == nil {
		return nil, fmt.Errorf("the file is longer than the %d bytes expected", size)
	}
	if err != io.EOF {
		return nil, err
	}
	return tensors, nil
}

// explainEOF replaces the error of a read that has met the end of the file. Any other error says nothing about the content, and is kept.
func explainEOF(err error, explanation string) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New(explanation)
	}
	return err
}

// readHeader reads the header of a file of size bytes, and returns an entry (a name with its span) for each tensor, in the order of
// their data. decodeHeader checks that the data fills exactly the rest of the file.
func readHeader(r io.Reader, size int64) ([]entry, error) {
	var headerBytes uint64
	if err := binary.Read(r, binary.LittleEndian, &headerBytes); err != nil {
		return nil, explainEOF(err, "the file is shorter than the 8 bytes of a safetensors length")
	}
	if headerBytes > maxHeaderBytes {
		return nil, errors.New("it does not begin like one")
	}
	header := make([]byte, headerBytes)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, explainEOF(err, "the file ends inside its header")
	}
	return decodeHeader(header, size-8-int64(headerBytes))
}

// elementCount returns the product of a shape, which is 1 for an empty one. It refuses a shape that no tensor can have.
func elementCount[T int | int64](shape []T) (int64, error) {
	if len(shape) > maxDimensions {
		return 0, fmt.Errorf("a shape of %d dimensions; at most %d are allowed", len(shape), maxDimensions)
	}
	n := int64(1)
	for _, d := range shape {
		// The factor 16 leaves room to multiply the count by the size of a value without overflow.
		if d < 0 || d > 0 && n > math.MaxInt64/16/int64(d) {
			return 0, fmt.Errorf("shape %v describes no array that fits in memory", shape)
		}
		n *= int64(d)
	}
	return n, nil
}
