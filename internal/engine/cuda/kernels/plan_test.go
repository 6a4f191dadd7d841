package kernels_test

import (
	"regexp"
	"strconv"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/optim"
)

// The Go structs that are passed by value have the sizes of the compiled kernels' parameters.
func TestPTXTakesStructsOfTheirSizeInGo(t *testing.T) {
	ptx := compiled(t)
	size := map[string]int{
		"Normalisation": int(unsafe.Sizeof(kernels.Normalisation{})), "Window": int(unsafe.Sizeof(kernels.Window{})),
		"AdamConstants": int(unsafe.Sizeof(optim.AdamConstants{})),
	}
	found := map[string]bool{}
	for name, params := range signatures() {
		for i, p := range params {
			if size[p.Type] == 0 {
				continue
			}
			m := regexp.MustCompile(`\.b8 ` + name + `_param_` + strconv.Itoa(i) + `\[(\d+)\]`).FindStringSubmatch(ptx)
			require.NotNil(t, m, "parameter %s of %s", p.Name, name)
			require.Equal(t, strconv.Itoa(size[p.Type]), m[1], "%s, parameter of %s", p.Type, name)
			found[p.Type] = true
		}
	}
	require.Len(t, found, len(size))
}

func TestColumnsCoverEveryPixelOnce(t *testing.T) {
	for _, k := range []struct{ area, c, width int }{{1, 1, 4}, {49, 2048, 8}, {7, 3, 8}, {6_000_000, 64, 8}, {100, 264, 4}} {
		g := kernels.Columns(k.area, k.c, k.width, 3)
		vector := 1
		if k.c%k.width == 0 {
			vector = k.width
		}
		require.Equal(t, 256, g.Block[0]*g.Block[1], "%v", k)
		require.GreaterOrEqual(t, g.Grid[0]*g.Block[0]*vector, k.c, "%v", k)
		require.Less(t, (g.Grid[0]-1)*g.Block[0]*vector, k.c, "%v", k)
		require.LessOrEqual(t, g.Slices(), 1024, "%v", k)
		require.Equal(t, 3, g.Grid[2])
	}
}
