package trained

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/recipe"
)

// exportOfTurboRun returns the export of a run with libjpeg-turbo, as Open returns it on a machine with the given best decoder.
func exportOfTurboRun(decoder string) *Network {
	run := recipe.Default()
	run.Data.Decoder = dataset.DecoderTurbo
	own := *run
	own.Data.Decoder = decoder
	return &Network{
		Recipe: &own, Published: true, FromExport: true, export: run, origin: &pretrained.Origin{Network: "weights"},
		lacksTurbo: decoder != dataset.DecoderTurbo,
	}
}

func TestAnExportSharesIndexesBetweenMachinesWithAndWithoutTurbo(t *testing.T) {
	for maker, searcher := range map[string]string{dataset.DecoderTurbo: dataset.DecoderGo, dataset.DecoderGo: dataset.DecoderTurbo} {
		network, preprocessing := exportOfTurboRun(maker).Identity()
		n := exportOfTurboRun(searcher)
		n.PrepareAs(network, preprocessing)
		_, adopted := n.Identity()
		require.Equal(t, preprocessing, adopted, "an index made with %s", maker)
		require.Equal(t, dataset.DecoderGo, n.Recipe.Data.Decoder, "an index made with %s", maker)
	}
}
