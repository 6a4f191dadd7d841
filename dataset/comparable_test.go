package dataset

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/internal/message/storedtext"
)

func TestAWrongCopyOfABenchmarkIsNotComparableInAnyFormat(t *testing.T) {
	for _, layout := range []string{LayoutSOP, LayoutCUB, LayoutCars, LayoutInShop} {
		dir := t.TempDir()
		folder := filepath.Join(dir, "set")
		require.NoError(t, Synth(t.Context(), folder, SynthConfig{Classes: 2, Images: 4, Side: 16, Layout: layout}))
		require.NoError(t, os.Remove(filepath.Join(folder, synthManifest)))
		writeZip(t, filepath.Join(dir, "set.zip"), filesIn(t, folder))
		set := opened(t, Reading{}.Open, folder)
		require.NoError(t, Pack(t.Context(), filepath.Join(dir, "pack"), set, PackOptions{Encoded: true}))
		require.NoError(t, Pack(t.Context(), filepath.Join(dir, "raw"), set, PackOptions{Delivery: Delivery{Store: 16}}))
		for _, form := range []string{"set", "set.zip", "pack", "raw"} {
			notes := opened(t, Reading{}.Open, dir, form).LeftOut()
			require.Contains(t, notes, "scores are not comparable with published ones: train has ", "%s as %s", layout, form)
			if layout == LayoutInShop || form == "raw" {
				require.NotContains(t, notes, "seems resized", "%s as %s", layout, form)
			} else {
				require.Contains(t, notes, "a shorter side of 16 pixels", "%s as %s", layout, form)
			}
		}
	}
}

func TestGeneratedImagesAreNoCopyInAnyFormat(t *testing.T) {
	standIn := storedtext.NotComparable + "the images are generated, and are not those of Stanford Online Products"
	for kind, want := range map[string][]string{SynthProducts: {standIn}, SynthCharacters: nil} {
		dir := t.TempDir()
		require.NoError(t, Synth(t.Context(), filepath.Join(dir, "set"), SynthConfig{Kind: kind, Classes: 2, Images: 2, Side: 16}))
		require.NoError(t, Pack(t.Context(), filepath.Join(dir, "pack"), opened(t, Reading{}.Open, dir, "set"), PackOptions{Encoded: true}))
		require.NoError(t, Pack(t.Context(), filepath.Join(dir, "raw"), opened(t, Reading{}.Open, dir, "pack"), PackOptions{Delivery: Delivery{Store: 16}}))
		for _, form := range []string{"set", "pack", "raw"} {
			assert.ElementsMatch(t, want, opened(t, Reading{}.Open, dir, form).Notes(), "%s as %s", kind, form)
		}
	}
}

func TestADatasetThatBorrowsALayoutIsNoCopy(t *testing.T) {
	dir := t.TempDir()
	for _, folder := range []string{layouts.MarketTrain, layouts.MarketQuery, layouts.MarketGallery} {
		put(t, dir, "DukeMTMC-reID/"+folder+"/0001_c1_f1.jpg", "")
	}
	require.Empty(t, opened(t, Reading{}.Open, dir, "DukeMTMC-reID").Notes())
	require.NoError(t, os.Rename(filepath.Join(dir, "DukeMTMC-reID"), filepath.Join(dir, layouts.MarketFolder)))
	require.Contains(t, opened(t, Reading{}.Open, dir, layouts.MarketFolder).LeftOut(), storedtext.NotComparable)
}
