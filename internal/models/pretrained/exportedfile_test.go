package pretrained

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
)

func withLength(header string) []byte {
	return append(binary.LittleEndian.AppendUint64(nil, uint64(len(header))), header...)
}

func TestTheDescriptionInAFile(t *testing.T) {
	export, err := parseFileExport(bytes.NewReader(withLength(`{"__metadata__": {"metrix": "{\"format\": 1, \"recipe\": \"seed: 7\"}"}}`)))
	require.NoError(t, err)
	require.EqualValues(t, 7, export.recipe.Seed)
	_, err = parseFileExport(bytes.NewReader(withLength(`{"__metadata__": {"metrix": "{\"format\": 3}"}}`)))
	require.ErrorContains(t, err, "a newer metrix")
	export, err = parseFileExport(bytes.NewReader(withLength(`{"__metadata__": {"format": "pt"}}`)))
	require.NoError(t, err)
	require.Nil(t, export)
}

func FuzzFileExport(f *testing.F) {
	f.Add(withLength(`{"__metadata__": {"metrix": "{\"format\": 1, \"recipe\": \"seed: 7\", \"class_hashes\": \"AAAAAAAA\"}"}}`))
	f.Add(withLength(`{"w": {"dtype": "F32"}}`))
	f.Fuzz(func(t *testing.T, file []byte) {
		if export, err := parseFileExport(bytes.NewReader(file)); err == nil && export != nil {
			require.NoError(t, export.recipe.ValidateModel())
		}
	})
}
