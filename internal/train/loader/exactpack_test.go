package loader

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
)

func TestTheExactPackReadsAndDecodesAsTheRunDoes(t *testing.T) {
	p := ExactPack{Delivery: dataset.Delivery{Decoder: dataset.DecoderTurbo, ExifRotation: dataset.RotationAuto}}
	require.Equal(t, "metrix data pack DATA PACK --side 0 --decoder turbo", p.Command())
	p = ExactPack{Delivery: dataset.Delivery{Store: 288, ExifRotation: dataset.RotationOff}, Reading: dataset.Reading{Pattern: `(\d+) x`}}
	require.Equal(t, `metrix data pack DATA PACK --side 288 --decoder go --exif-rotation off --pattern '(\d+) x'`, p.Command())
}

func TestTheSizeOfAnExactPack(t *testing.T) {
	folder := t.TempDir() + "/set"
	require.NoError(t, dataset.Synth(t.Context(), folder, dataset.SynthConfig{Classes: 4, Images: 5, Side: 24, Seed: 1}))
	set, err := dataset.Reading{}.Open(folder)
	require.NoError(t, err)
	require.EqualValues(t, 3*24*24*len(set.Pool().Images), PackBytes(set))
}
