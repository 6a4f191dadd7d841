package trained

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

func TestTrainingClassesAreKnownInAnySpelling(t *testing.T) {
	const typed, fromAMac = "K\u00e4se", "Ka\u0308se"
	for _, earlier := range []Classes{nil, {classHash(fromAMac): true}} {
		m := checkpoint.Manifest{Extra: map[string]string{}}
		earlier.Write(&m, []string{fromAMac, typed})
		require.Len(t, ClassesOf(m), 1)
		require.Equal(t, []string{typed, fromAMac}, ClassesOf(m).Among([]string{typed, "milk", fromAMac}))
	}
}
