package splitfile

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

func FuzzPlaces(f *testing.F) {
	const images = 256
	f.Add([]byte{0, 1, 2, 9, 10, 4, 255})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, numbers []byte) {
		var list []int
		var arbitrary Places
		for _, n := range numbers[:min(images, len(numbers))] {
			list = append(list, int(n))
			arbitrary = append(arbitrary, int(int8(n)))
		}
		decoded, valid := PlacesOf(list).List(images)
		require.True(t, valid)
		require.Equal(t, list, decoded)

		decoded, _ = arbitrary.List(images)
		for _, place := range decoded {
			require.True(t, place >= 0 && place < images, place)
		}
	})
}
