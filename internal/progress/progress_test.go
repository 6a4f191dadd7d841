package progress

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAPhaseIsShownWithItsTimeLeftButNotTooOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shown []string
		add := Begin(With(t.Context(), func(s Status) { shown = append(shown, s.String()) }), "images", 100)
		time.Sleep(20 * time.Second)
		add(25)
		add(1)
		time.Sleep(20 * time.Second)
		add(54)
		add(20)
		add(1)
		require.Equal(t, []string{"25 of 100 images, 1m0s left", "80 of 100 images, 10s left", "100 of 100 images"}, shown)
		Begin(t.Context(), "images that nobody watches", 1)(1)
	})
}
