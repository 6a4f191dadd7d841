package trained

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/pretrained"
)

// exported returns what an export keeps of a record.
func exported(record *split.Record) *split.Record {
	var e pretrained.Export
	(&Network{Record: record}).addRecord(&e)
	return recordOf(&e)
}

func TestAnExportKeepsTheHashesOfItsImages(t *testing.T) {
	seen := split.Seen{1, 0x010203040506, 1<<48 - 1}
	require.Equal(t, &split.Record{Seen: seen}, exported(&split.Record{Seen: seen, Before: seen[:1], Protocol: "new"}))
	ofHeadSearch := &split.Record{Seen: seen, Before: seen[:1], Heads: true}
	require.Equal(t, ofHeadSearch, exported(ofHeadSearch))
	require.NotNil(t, exported(new(split.Record)), "a model that has seen nothing")
	require.Nil(t, exported(nil))
	require.Nil(t, exported(&split.Record{Seen: make(split.Seen, maxExportHashes+1)}))
}

func FuzzHashesOfAnExport(f *testing.F) {
	for _, text := range []string{"", "AQIDBAUG", "////////AAAAAAAB", "AQID", "not base64"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		seen, _ := decodeHashes(&text)
		require.True(t, slices.IsSorted(seen))
		again, isValid := decodeHashes(encodeHashes(seen))
		require.True(t, isValid)
		require.True(t, slices.Equal(seen, again))
	})
}
