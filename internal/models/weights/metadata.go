package weights

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"maps"
)

// lengthBytes is the size of the number with which a safetensors file begins: the length of its header.
const lengthBytes = 8

// withMetadata passes a safetensors file on, and adds metadata to its header.
type withMetadata struct {
	w             io.Writer
	metadata      map[string]string
	buffered      []byte // the file's first bytes, buffered until they include the whole header
	headerWritten bool
}

func (m *withMetadata) Write(p []byte) (int, error) {
	if m.headerWritten {
		return m.w.Write(p)
	}
	m.buffered = append(m.buffered, p...)
	if len(m.buffered) < lengthBytes {
		return len(p), nil
	}
	end := lengthBytes + int(binary.LittleEndian.Uint64(m.buffered))
	if len(m.buffered) < end {
		return len(p), nil
	}
	metadata := maps.Clone(m.metadata)
	metadata["format"] = "pt" // transformers refuses metadata without this key
	text, err := json.Marshal(metadata)
	if err != nil {
		return 0, err
	}
	header := append([]byte(`{"__metadata__":`), text...)
	header = append(append(header, ','), bytes.TrimPrefix(m.buffered[lengthBytes:end], []byte("{"))...)
	for len(header)%8 != 0 {
		header = append(header, ' ')
	}
	file := append(binary.LittleEndian.AppendUint64(nil, uint64(len(header))), header...)
	m.headerWritten = true
	_, err = m.w.Write(append(file, m.buffered[end:]...))
	return len(p), err
}
