package kube

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMachineWithoutTurboIsToldThatItMayNeedIt(t *testing.T) {
	left := Planned{Recipe: "name: r", AnyDecoder: true}
	turbo := Planned{Recipe: "data: {decoder: turbo}"}
	packed := Planned{Recipe: turbo.Recipe, RawPack: true}
	plain := Planned{Recipe: "data: {decoder: go}"}
	for _, run := range []Planned{left, turbo} {
		require.Regexp(t, "libjpeg-turbo.*--set data.decoder=go", decoderNote([]Planned{plain, run}, false))
		require.Empty(t, decoderNote([]Planned{run}, true))
	}
	require.Empty(t, decoderNote([]Planned{plain}, false))
	require.Contains(t, decoderNote([]Planned{packed}, false), "libjpeg-turbo")
	require.NotContains(t, decoderNote([]Planned{packed}, false), "--set", "a raw pack refuses another decoder")
}
