// Centred is the metrix command with the architecture conv4_centred: conv4 with one batch norm behind its last layer. With model.norm
// group, it shows how much of batch norm's advantage in short runs comes from centring the features over the batch (docs/results.md).
package main

import (
	"os"

	"github.com/metrixml/metrix/app"
	"github.com/metrixml/metrix/model"
)

func main() {
	conv4, _ := model.Find("conv4")
	centred := conv4
	centred.Name = "conv4_centred"
	centred.Layers = func(s model.Spec) ([]model.Layer, int) {
		trunk, channels := conv4.Layers(s)
		return append(trunk, &model.BatchNorm{Name: "centre", Channels: channels}), channels
	}
	model.Register(centred)
	os.Exit(app.Main())
}
