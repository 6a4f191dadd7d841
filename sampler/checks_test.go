package sampler

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// An empty refusal stands for none.
func TestTheLimitsOfAConfig(t *testing.T) {
	for _, test := range []struct {
		Config
		refusal string
	}{
		{Config{Shards: 1, Classes: 1, Images: 1}, ""},
		{Config{Shards: 0, Classes: 1, Images: 1}, "0 shards"},
		{Config{Shards: 1, Classes: 0, Images: 1}, "0 classes"},
		{Config{Shards: 1, Classes: 1, Images: 0}, "0 images"},
		{Config{Shards: 1, Classes: 1, Images: 1, Unlabelled: -1}, "-1 unlabelled"},
		{Config{Shards: 2, Classes: 2, Images: 1, Unlabelled: 3}, "3 unlabelled"},
		{Config{Shards: 2, Classes: 3, Images: 2}, "Classes a multiple of Shards"},
		{Config{Shards: 2, Classes: 3, Images: 2, SuperClasses: 1}, ""},
		{Config{Shards: 2, Classes: 3, Images: 1, SuperClasses: 1}, "Classes a multiple of Shards"},
		{Config{Shards: 1, Classes: 3, Images: 1, SuperClasses: 2}, "Classes a multiple of SuperClasses"},
		{Config{Shards: 1, Classes: 1, Images: 1, SuperClasses: 1, Independent: true}, "leave out one of the two"},
	} {
		if test.refusal == "" {
			require.NoError(t, test.check(), "%+v", test.Config)
		} else {
			require.ErrorContains(t, test.check(), test.refusal, "%+v", test.Config)
		}
	}
}
