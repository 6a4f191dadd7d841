package tfevents

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
)

// fields reads a protobuf message: numbers as they stand, the rest as bytes, each field's last value.
func fields(t *testing.T, b []byte) map[protowire.Number]any {
	t.Helper()
	found := map[protowire.Number]any{}
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		require.Positive(t, n)
		b = b[n:]
		switch kind {
		case protowire.VarintType:
			found[number], n = protowire.ConsumeVarint(b)
		case protowire.Fixed64Type:
			found[number], n = protowire.ConsumeFixed64(b)
		case protowire.Fixed32Type:
			found[number], n = protowire.ConsumeFixed32(b)
		default:
			found[number], n = protowire.ConsumeBytes(b)
		}
		require.Positive(t, n)
		b = b[n:]
	}
	return found
}

// read returns the messages of an event file and checks their framing, which is that of TFRecord: the checksum is
// CRC-32C, rotated to the right by 15 bits, plus a constant.
func read(t *testing.T, path string) (events []map[protowire.Number]any) {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	check := func(part []byte, sum []byte) {
		c := crc32.Checksum(part, crc32.MakeTable(crc32.Castagnoli))
		require.Equal(t, (c>>15|c<<17)+0xa282ead8, binary.LittleEndian.Uint32(sum))
	}
	for len(b) > 0 {
		n := int(binary.LittleEndian.Uint64(b))
		check(b[:8], b[8:])
		check(b[12:12+n], b[12+n:])
		events = append(events, fields(t, b[12:12+n]))
		b = b[16+n:]
	}
	return events
}

func TestEventFile(t *testing.T) {
	dir := t.TempDir()
	f := New(dir)
	require.NoError(t, f.Append(nil))
	require.NoError(t, f.Append(append(Begin(5), Scalars(5, Scalar{"loss", 0.5}, Scalar{"rate", 2})...)))
	require.NoError(t, f.Append(Image(6, "picture", 3, 2, []byte("jpeg"))))
	files, err := filepath.Glob(filepath.Join(dir, "events.out.tfevents.*"))
	require.NoError(t, err)
	require.Len(t, files, 1)

	events := read(t, files[0])
	require.Len(t, events, 4)
	require.Equal(t, []byte("brain.Event:2"), events[0][3])
	require.EqualValues(t, 5, events[1][2])
	require.EqualValues(t, 1, fields(t, events[1][7].([]byte))[1])
	value := fields(t, fields(t, events[2][5].([]byte))[1].([]byte))
	require.Equal(t, []byte("rate"), value[1])
	require.Equal(t, math.Float32bits(2), value[2])
	value = fields(t, fields(t, events[3][5].([]byte))[1].([]byte))
	require.Equal(t, map[protowire.Number]any{1: uint64(2), 2: uint64(3), 3: uint64(3), 4: []byte("jpeg")}, fields(t, value[4].([]byte)))

	require.Error(t, New(filepath.Join(dir, "missing")).Append(Begin(1)))
}
