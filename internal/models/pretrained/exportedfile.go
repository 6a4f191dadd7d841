package pretrained

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// maxHeader bounds the header of a safetensors file, as package checkpoint does.
const maxHeader = 16 << 20

// fileExport returns the Export in the metadata of the model's safetensors file, or nil if it has none.
func (n *Network) fileExport(ctx context.Context) (*Export, error) {
	name := n.namedFile
	if name == "" {
		name = weightFiles[0]
	}
	if !strings.HasSuffix(name, ".safetensors") {
		return nil, nil
	}
	path, err := n.openFile(ctx, name)
	if errors.Is(err, fs.ErrNotExist) || unavailable(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return n.exportIn(path)
}

// exportIn returns the Export in the metadata of a file of weights on this machine, or nil if it has none.
func (n *Network) exportIn(path string) (*Export, error) {
	f, _, err := disk.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	export, err := parseFileExport(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n.Name, err)
	}
	return export, nil
}

// parseFileExport reads the header of a safetensors file. If that is damaged, it returns nothing: loading the weights says what is wrong.
func parseFileExport(file io.Reader) (*Export, error) {
	var length uint64
	if binary.Read(file, binary.LittleEndian, &length) != nil || length > maxHeader {
		return nil, nil
	}
	var header struct {
		Metadata map[string]string `json:"__metadata__"`
	}
	if json.NewDecoder(io.LimitReader(file, int64(length))).Decode(&header) != nil || header.Metadata[ExportKey] == "" {
		return nil, nil
	}
	export, err := decodeExport([]byte(header.Metadata[ExportKey]), "the metadata")
	if err == nil {
		export.inFile = true
	}
	return export, err
}
