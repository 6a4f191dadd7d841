package xla

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
)

func actionOfSIGTERM() (a action) {
	sigaction(int(syscall.SIGTERM), nil, &a)
	return a
}

// dropOnStack does to the handler of SIGTERM what NVRTC does.
func dropOnStack() {
	const onStack = 0x08000000
	a := actionOfSIGTERM()
	a[1] &^= onStack
	sigaction(int(syscall.SIGTERM), &a, nil)
}

func TestCompilingKeepsTheSignalHandlers(t *testing.T) {
	before := actionOfSIGTERM()
	plugin, e := newIdle(t, 1, 80, engine.F32, 4)
	var during action
	plugin.hears = func(f entry, _ *words, _ int) {
		if f == clientCompile {
			dropOnStack()
			during = actionOfSIGTERM()
		}
	}
	_, err := multidevice.Devices(e)[0].(*device).compile(zeroSummandProgram(1))
	require.NoError(t, err)
	require.NotContains(t, []action{before, {}}, during)
	require.Equal(t, before, actionOfSIGTERM())
}

// A program from the cache is not compiled, but cuDNN builds its plans in the first run on each device.
func TestAFirstRunKeepsTheSignalHandlers(t *testing.T) {
	before := actionOfSIGTERM()
	plugin, e := newIdle(t, 2, 80, engine.F32, 4)
	drops := 0
	plugin.hears = func(f entry, _ *words, _ int) {
		if f == programExecute {
			dropOnStack()
			drops++
		}
	}
	for _, one := range multidevice.Devices(e) {
		_, err := one.(*device).run(zeroSummandProgram(1))
		require.NoError(t, err)
		require.Equal(t, before, actionOfSIGTERM())
	}
	require.Equal(t, 2, drops)
}

func TestACompilerDoesNotKeepWhatAnotherHasChanged(t *testing.T) {
	before := actionOfSIGTERM()
	var h handlers
	first := h.keep()
	dropOnStack()
	second := h.keep()
	first()
	second()
	require.Equal(t, before, actionOfSIGTERM())
}
