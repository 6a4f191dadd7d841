package testenv

import (
	"fmt"
	"strings"
	"testing"
)

// DependsOnEachKey checks that a random draw depends on each of its keys, which are named in a list such as "seed step". It gives
// each key the values 0, 1 and 2. Every combination must give a different result, and the same result when it is repeated. So the
// draw needs many more possible results than there are combinations.
func DependsOnEachKey(t testing.TB, keys string, draw func(key map[string]int) any) {
	t.Helper()
	const values = 3
	names := strings.Fields(keys)
	combinations := 1
	for range names {
		combinations *= values
	}
	drawnBy := map[string]map[string]int{}
	for rest := range combinations {
		key := map[string]int{}
		for _, name := range names {
			key[name] = rest % values
			rest /= values
		}
		result := fmt.Sprint(draw(key))
		if other, taken := drawnBy[result]; taken {
			t.Errorf("the keys %v and %v give the same draw", other, key)
			return
		}
		if result != fmt.Sprint(draw(key)) {
			t.Errorf("the keys %v give two different draws", key)
			return
		}
		drawnBy[result] = key
	}
}
