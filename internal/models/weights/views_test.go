package weights

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	streamHead = "\x80\x02\x8a\x0al\xfc\x9cF\xf9 j\xa8P\x19.\x80\x02M\xe9\x03."
	little     = "\x80\x02}X\x0d\x00\x00\x00little_endian\x88s."
	two        = "\x02\x00\x00\x00\x00\x00\x00\x00"
	oneTwo     = "\x00\x00\x80?\x00\x00\x00@" // float32
)

// streamView pickles {"w": tensor of one value} on a view of storage "0", which has two values.
func streamView(view string) string {
	return "\x80\x02}X\x01\x00\x00\x00wctorch._utils\n_rebuild_tensor\n(" +
		"(X\x07\x00\x00\x00storagectorch.cuda\nFloatStorage\nX\x01\x00\x00\x000X\x03\x00\x00\x00gpuK\x02" + view + "tQ" +
		"K\x00(K\x01t(K\x01ttRs."
}

// Old files have tensors that were on a GPU.
func TestStreams(t *testing.T) {
	keys := "\x80\x02]X\x01\x00\x00\x000a."
	got, err := loadBytes([]byte(streamHead + little + streamView("N") + keys + two + oneTwo))
	require.NoError(t, err)
	assert.Equal(t, []float32{1}, got[0].Data)

	for want, file := range map[string]string{
		"is referred to in two ways":       streamHead + little + streamView("K\x05") + keys + two + oneTwo,
		`names "7", which no tensor has`:   streamHead + little + streamView("N") + "\x80\x02]X\x01\x00\x00\x007a.",
		`storage "0" is not in the file`:   streamHead + little + streamView("N") + "\x80\x02].",
		"is not there with the 2 values":   streamHead + little + streamView("N") + keys + "\x03" + two[1:] + oneTwo,
		"not there with the 2 values that": streamHead + little + streamView("N") + keys + two[:7],
		"the file ends, or is corrupt":     streamHead + little + streamView("N") + keys + two + oneTwo[:7],
	} {
		_, err := loadBytes([]byte(file))
		assert.ErrorContains(t, err, want)
	}
}

// A storage that no tensor of the state dict needs is passed over.
func TestStreamSkips(t *testing.T) {
	other := "X\x01\x00\x00\x00o]cx\ny\n(X\x07\x00\x00\x00storagectorch\nIntStorage\nX\x01\x00\x00\x009X\x03\x00\x00\x00cpuK\x02NtQ\x85Ras."
	program := streamView("N")
	file := streamHead + little + program[:len(program)-1] + other +
		"\x80\x02](X\x01\x00\x00\x009X\x01\x00\x00\x000e." + two + "skipped!" + two + oneTwo
	got, err := loadBytes([]byte(file))
	require.NoError(t, err)
	assert.Equal(t, []float32{1}, got[0].Data)
}

func TestZipRecords(t *testing.T) {
	program := tensorProgram("K\x02", "K\x00", "K\x02", "K\x01")
	_, err := loadBytes(zipOf(t, program, []byte(oneTwo), "x/constants.pkl"))
	assert.ErrorContains(t, err, "it is a TorchScript program")
}
