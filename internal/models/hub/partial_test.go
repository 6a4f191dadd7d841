package hub

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func blobOf(t *testing.T, content string) string {
	folder := filepath.Join(client(t, "a/net", nil).folder(), "blobs")
	require.NoError(t, os.MkdirAll(folder, 0o777))
	return filepath.Join(folder, fmt.Sprintf("%x", sha256.Sum256([]byte(content))))
}

func TestADownloadContinuesThatOfAnotherMachine(t *testing.T) {
	for ending, begun := range map[string]string{partialSuffix: "wei", ".far" + partialSuffix: "wei", ".holes" + partialSuffix: "\x00ei"} {
		p := serve(t, map[string]string{"model.safetensors": "weights"})
		blob := blobOf(t, "weights")
		require.NoError(t, os.WriteFile(blob+ending, []byte(begun), 0o666))
		require.Equal(t, "weights", mustGet(t, "model.safetensors"))
		require.Equal(t, []string{"bytes=3-"}, p.ranges)
		require.Empty(t, partialsOf(blob))
	}
}

func TestACompletePartialFileOfUnknownSizeIsTaken(t *testing.T) {
	p := serve(t, map[string]string{"model.safetensors": "weights"})
	p.hideSize.Store(true)
	require.NoError(t, os.WriteFile(partialOfHost(blobOf(t, "weights")), []byte("weights"), 0o666))
	require.Equal(t, "weights", mustGet(t, "model.safetensors"))
	require.Equal(t, []string{"bytes=7-"}, p.ranges)
}

func TestAnotherMachineFinishesTheDownloadFirst(t *testing.T) {
	serve(t, map[string]string{"model.safetensors": "weights"})
	blob := blobOf(t, "weights")
	overtake := arrivals(func(_, _ int64) {
		require.NoError(t, os.WriteFile(blob, []byte("weights"), 0o666))
		for partial := range partialsOf(blob) {
			require.NoError(t, os.Remove(partial))
		}
	})
	path, err := client(t, "a/net", overtake).File(t.Context(), "model.safetensors")
	require.Equal(t, "weights", content(t, path, err))
}
