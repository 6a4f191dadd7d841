package storedtext

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
)

func TestTheWordsOfEarlierReleasesAreKnown(t *testing.T) {
	resized := "when it was packed: scores are not comparable with published ones: this copy seems resized"
	doubt := "the folder extra may be a split, but that is not certain, so it is left out"
	notes := []string{resized, doubt, "3 images are left out"}
	require.Equal(t, []string{resized}, With(event.NotComparable, notes))
	require.Equal(t, []string{doubt}, With(event.Uncertain, notes))
	require.True(t, IsAboutThreshold("the strangers are simulated"))
	require.False(t, IsAboutThreshold("only 5 unseen classes were held out"))
	require.Equal(t, "new classes/a: 9 new images of 3 seen classes", InGlossaryTerms("new classes/a: 9 new images of 3 known classes", "9 new images of 3 known classes"))
}
