package split

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
)

func TestAnOpenerThatIsToldTheNearDuplicatesDecodesNothing(t *testing.T) {
	dir := writeMotifs(t, t.TempDir(), 0, 12, 8, 6)
	planned := decideAnew(t, Source{Data: dir})
	require.Positive(t, planned.compared)
	inPod := func() decided {
		o := new(Opener)
		t.Cleanup(func() { require.NoError(t, o.Close()) })
		o.TakeNearDuplicates("name: test\n" + planned.NearDuplicates())
		return decideWith(t, o, Source{Data: dir})
	}
	told := inPod()
	require.Zero(t, told.compared)
	require.Equal(t, planned.Groups, told.Groups)
	require.Equal(t, planned.Roles(), told.Roles())

	for class := range 12 {
		writeMotif(t, dir, class, 0, 5)
	}
	changed := inPod()
	require.Positive(t, changed.compared, "the answers are those of other files")
	require.Zero(t, changed.leaks())
}

func FuzzNearDuplicates(f *testing.F) {
	f.Add(`{"q":[0,1,1,1]}`)
	f.Add(`{"q":[9223372036854775807,1,-4]}`)
	p := &Plan{Pool: &dataset.Split{Images: []dataset.Image{{}, {}, {Class: 1}, {Class: 1}}}}
	f.Fuzz(func(t *testing.T, text string) {
		o := new(Opener)
		o.TakeNearDuplicates(answersTitle + text)
		for _, steps := range o.knownAnswers {
			if pairs, valid := p.pairsOf(steps); valid && len(steps) > 0 {
				require.Equal(t, steps, deltasOf(pairs))
			}
		}
	})
}
