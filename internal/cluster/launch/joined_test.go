package launch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/devices"
)

func TestTheWorkerOfJoinedGPUsIsToldThem(t *testing.T) {
	s := Settings{Cards: []int{1}}.JoiningGPUs([]int{1, 4})
	s.place(t.Context(), share{count: 1})
	require.Equal(t, "2", s.Devices)
	require.Equal(t, []string{"METRIX_DEVICE=1", devices.ListGPUs([]int{1, 4})}, s.env(0, 1))
}
