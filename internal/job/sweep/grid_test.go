package sweep

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/report"
)

func TestGridPoints(t *testing.T) {
	points, err := gridPoints([]string{"mix.weight=0.2, 0.4", "data.augment.scale=[0.3,1],[0.1,1]"})
	require.NoError(t, err)
	require.Equal(t, "[[mix.weight=0.2 data.augment.scale=[0.3,1]] [mix.weight=0.2 data.augment.scale=[0.1,1]] "+
		"[mix.weight=0.4 data.augment.scale=[0.3,1]] [mix.weight=0.4 data.augment.scale=[0.1,1]]]", fmt.Sprint(points))
	points, err = gridPoints(nil)
	require.NoError(t, err)
	require.Equal(t, [][]report.Setting{nil}, points)
}

func TestSweepFolderNames(t *testing.T) {
	require.Equal(t, "demo-s1", folderName("demo", nil, 1))
	require.Equal(t, "demo-mix.weight=0.4-data.augment.scale=_0.3,1_-s12",
		folderName("demo", []string{"mix.weight=0.4", "data.augment.scale=[0.3,1]"}, 12))
	require.Equal(t, "demo-data.path=.._x-s1", folderName("demo", []string{"data.path=../x"}, 1))
}
