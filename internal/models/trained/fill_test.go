package trained

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

func TestFillNamesWhatDoesNotFit(t *testing.T) {
	view := func(name string, n int) checkpoint.Tensor {
		return checkpoint.Tensor{Name: name, Shape: []int{n}, Data: make([]float32, n)}
	}
	views := []checkpoint.Tensor{view("a", 2), view("b", 3)}
	require.NoError(t, FillTensors(views, []checkpoint.Tensor{view("b", 3), view("a", 2)}))
	require.ErrorContains(t, FillTensors(views, []checkpoint.Tensor{view("a", 2)}), `"b" is missing`)
	require.ErrorContains(t, FillTensors(views, []checkpoint.Tensor{view("a", 2), view("b", 4)}), `"b" has shape [4]`)
}
