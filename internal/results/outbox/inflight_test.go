package outbox

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Other ranks follow Unstored. If it lacked a write in flight, that would be lost with rank 0.
func TestWritesInFlightAreUnstored(t *testing.T) {
	var b Box
	b.Add(Log | Scores | Checkpoint)
	b.Begin(time.Unix(1, 0), Log|Scores)
	require.Equal(t, Log|Scores|Checkpoint, b.Unstored())
	b.Stored()
	require.Equal(t, Checkpoint, b.Unstored())
}

func TestAWriteThatIsDroppedInFlightDoesNotReturn(t *testing.T) {
	now := time.Unix(1, 0)
	for outcome, end := range map[string]func(*Box){
		"failed":   func(b *Box) { b.Failed(now) },
		"deferred": func(b *Box) { b.Deferred(now) },
	} {
		var b Box
		b.Begin(now, Log|Scores|Checkpoint)
		b.Drop(Scores)
		end(&b)
		require.Equal(t, Log|Checkpoint, b.Due(), outcome)
	}
}
