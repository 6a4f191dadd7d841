package devices

import (
	"fmt"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestRenderNodesAreNoGPUs(t *testing.T) {
	root, env := fstest.MapFS{}, map[string]string{}
	count := func() int {
		return otherGPUs(root, func(name string) (string, bool) { value, set := env[name]; return value, set })
	}
	for i := range 32 {
		root[fmt.Sprint("dev/dri/renderD", 128+i)] = &fstest.MapFile{}
	}
	require.Zero(t, count())
	for i, vendor := range []string{"0x1002", "0x1002", "0x1002", "0x10de"} { // an MI300 has eight nodes; NVIDIA's driver counts its own
		root[fmt.Sprintf("sys/class/drm/renderD%d/device/vendor", 128+8*i)] = &fstest.MapFile{Data: []byte(vendor + "\n")}
	}
	require.Equal(t, 3, count())
	for list, want := range map[string]int{"0,2": 2, "": 0, "-1": 0} {
		env["ROCR_VISIBLE_DEVICES"] = list
		require.Equal(t, want, count(), list)
	}
}
