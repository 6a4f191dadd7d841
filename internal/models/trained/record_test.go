package trained

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/pretrained"
)

func TestAnExportKeepsTheHashesOfItsImages(t *testing.T) {
	for _, seen := range []split.Seen{{}, {1, 0x010203040506, 1<<48 - 1}} {
		n := &Network{Record: &split.Record{Seen: seen}}
		require.ElementsMatch(t, seen, recordOf(&pretrained.Export{Images: n.fittedImages()}).Seen)
	}
	require.Nil(t, recordOf(&pretrained.Export{Images: new(Network).fittedImages()}), "a model without a record")
	tooMany := &Network{Record: &split.Record{Seen: make(split.Seen, maxExportHashes+1)}}
	require.Nil(t, tooMany.fittedImages())
}

func FuzzRecordOfAnExport(f *testing.F) {
	for _, text := range []string{"", "AQIDBAUG", "////////AAAAAAAB", "AQID", "not base64"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		record := recordOf(&pretrained.Export{Images: &text})
		if record == nil {
			return
		}
		require.True(t, slices.IsSorted(record.Seen))
		again := recordOf(&pretrained.Export{Images: (&Network{Record: record}).fittedImages()})
		require.True(t, slices.Equal(record.Seen, again.Seen))
	})
}
