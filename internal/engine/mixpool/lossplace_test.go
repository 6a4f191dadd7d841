package mixpool

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

// ownSupAP registers a loss under a built-in name, once for all rounds of the test. It reports whether the built-in one had a program.
var ownSupAP = sync.OnceValue(func() bool {
	f, err := metrix.NewForm("sup_ap", nil)
	metrix.Register(metrix.Row{Name: "sup_ap", Constants: []metrix.Constant{{Name: "own", Max: 1}}, Build: func(f *metrix.Form, _ map[string]float64) {
		f.Listwise = &metrix.Listwise{Loss: func(metrix.Neighbors) (float64, int) { return 7, 1 }}
	}})
	return err == nil && HasProgram(f)
})

func TestARegisteredLossTakesTheNameOfALaterOneButNotItsProgram(t *testing.T) {
	forms := len(metrix.Forms())
	require.True(t, ownSupAP())
	require.Len(t, metrix.Forms(), forms)
	f, err := metrix.NewForm("sup_ap", map[string]float64{"own": 1})
	require.NoError(t, err)
	require.False(t, HasProgram(f))
	require.Panics(t, func() { metrix.Register(metrix.Row{Name: "sup_ap"}) }, "a second time")
}
