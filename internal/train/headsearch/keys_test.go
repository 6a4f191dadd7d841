package headsearch

import (
	"testing"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestTheNoiseOfAProxyDependsOnEachOfItsKeys(t *testing.T) {
	testenv.DependsOnEachKey(t, "seed proxy", func(k map[string]int) any {
		proxy := make([]float32, 4)
		MeanProxy(proxy, []float32{1, 0, 0, 0}, uint64(k["seed"]), k["proxy"], 3)
		return proxy
	})
}
