package allreduce

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"
)

// encode is encodeHeader for a frame that is whole.
func encode(frame []byte, h header) { encodeHeader(frame, h, len(frame)-headerBytes) }

func dataFrame(payload ...float32) []byte {
	frame := make([]byte, headerBytes)
	for _, v := range payload {
		frame = binary.LittleEndian.AppendUint32(frame, math.Float32bits(v))
	}
	encode(frame, header{
		Kind: kindData, Op: opAllGather, Run: 0x1234, Generation: 7, Step: 12,
		Collective: 99, Sequence: 3, Sender: 1, Sum: checksum(frame[headerBytes:]),
	})
	return frame
}

// The bytes of a frame are the protocol between builds: they must not change unnoticed.
func TestFrameBytes(t *testing.T) {
	want := []byte{
		'M', 'X', 'R', 'F', Version, 2, 1, 0, // magic, version, kind, operation, flags
		0x34, 0x12, 0, 0, 0, 0, 0, 0, // run
		7, 0, 0, 0, 0, 0, 0, 0,
		12, 0, 0, 0, 0, 0, 0, 0,
		99, 0, 0, 0, 0, 0, 0, 0,
		3, 0, 0, 0, 0, 0, 0, 0,
		1, 0, 0, 0, 8, 0, 0, 0, // sender, payload length
		0, 0, 0, 0, 0, 0, 0, 0, // checksums
		0, 0, 0x80, 0x3f, 0, 0, 0, 0xc0, // 1, -2
	}
	got := dataFrame(1, -2)
	copy(want[56:64], got[56:64])
	assert.Equal(t, want, got)
	assert.Equal(t, uint32(xxh3.Hash([]byte("123456789"))), checksum([]byte("123456789")))

	h, payload, err := decode(got)
	require.NoError(t, err)
	assert.Equal(t, header{
		Magic: frameMagic, Version: Version, Kind: kindData, Op: opAllGather, Run: 0x1234, Generation: 7, Step: 12,
		Collective: 99, Sequence: 3, Sender: 1, Size: 8, Sum: checksum(got[headerBytes:]), HeaderSum: h.HeaderSum,
	}, h)
	assert.Equal(t, []float32{1, -2}, floats(payload))
}

// Any single flipped bit of a frame is noticed.
func TestEveryFlippedBitIsNoticed(t *testing.T) {
	frame := dataFrame(1, -2, 3)
	for bit := range 8 * len(frame) {
		frame[bit/8] ^= 1 << (bit % 8)
		_, _, err := decode(frame)
		require.Error(t, err, "bit %d", bit)
		frame[bit/8] ^= 1 << (bit % 8)
	}
}

func TestOperationsHaveNames(t *testing.T) {
	for o := opAllGather; o <= opExchange; o++ {
		assert.NotContains(t, o.String(), "operation")
	}
	assert.Equal(t, "operation 77", op(77).String())
}

// FuzzFrame: whatever arrives, decode gives a header or an error, a decoded frame encodes to the
// same bytes, and a ring admits or refuses it. Half of the inputs get correct checksums, so that
// they come past them.
func FuzzFrame(f *testing.F) {
	f.Add([]byte{}, false)
	f.Add([]byte("MXRF"), false)
	f.Add(dataFrame(), false)
	f.Add(dataFrame(1, 2, 3), false)
	f.Add(dataFrame(1, 2, 3)[:70], true)
	f.Add(append(dataFrame(), 2, 0, 0, 0, 64, 0, 0, 0, 8, 0, 0, 0, 1), true)
	cfg := testConfig(0, 2)
	ring, err := New(cfg, Memory(2)[0])
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, frame []byte, repair bool) {
		if repair && len(frame) >= headerBytes {
			binary.LittleEndian.PutUint32(frame[56:], checksum(frame[headerBytes:]))
			binary.LittleEndian.PutUint32(frame[60:], checksum(frame[:60]))
		}
		m, stale, admitErr := ring.links.validate(ring.links.prev, frame)
		h, payload, err := decode(frame)
		if err != nil {
			require.Error(t, admitErr)
			return
		}
		again := append(make([]byte, headerBytes), payload...)
		encode(again, h)
		if frame[7] <= 1 { // any other number is true as well
			require.Equal(t, frame, again)
		}
		if admitErr != nil || stale {
			return
		}
		require.Equal(t, h, m.header)
	})
}
