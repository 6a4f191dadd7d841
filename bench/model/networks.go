package main

import (
	"slices"

	"github.com/metrixml/metrix/internal/job/throughput"
)

// network is the work of a shard, with a name for the tables.
type network struct {
	name string
	throughput.Work
}

// resNet is the work of the recipe sop/metrix_32gpu. Its GPU time is the time of the kernels plus that of pooling the mixed features.
// A leg is a part of the backward pass. Each leg's share of the time is estimated from its activations and FLOPs.
func resNet() network {
	return network{"ResNet-50", throughput.Work{
		Compute: 24.5e-3 + 2e-3, Launch: throughput.Launch(161), Embeddings: 125 * 512, Head: 1.05e6,
		Legs: []throughput.Leg{
			{Gradients: 4.46e6, Compute: 0.025, Launch: 1. / 17},
			{Gradients: 4.46e6, Compute: 0.025, Launch: 1. / 17},
			{Gradients: 6.04e6, Compute: 0.05, Launch: 1. / 17},
			{Gradients: 2.23e6, Compute: 0.07, Launch: 2. / 17},
			{Gradients: 2.23e6, Compute: 0.07, Launch: 2. / 17},
			{Gradients: 2.63e6, Compute: 0.105, Launch: 2. / 17},
			{Gradients: 1.22e6, Compute: 0.27, Launch: 4. / 17},
			{Gradients: 0.23e6, Compute: 0.385, Launch: 4. / 17},
		},
	}}
}

// smallShards is the README's sop/multi_similarity_metrix_embed with batch.gpus. Its 65 images take 1.6 TFLOP, at the dry run's
// 135 TFLOP/s.
func smallShards() network {
	n := resNet()
	n.name = "ResNet-50, 65 images"
	n.Compute = 11.8e-3
	n.Embeddings = 65 * 512
	return n
}

// proxyAnchor is resNet without mixup, and with a proxy for each class of SOP.
func proxyAnchor() network {
	n := resNet()
	n.name = "ResNet-50, Proxy Anchor"
	n.Compute = 24.5e-3
	n.Proxies = 11318 * 512
	return n
}

// vitL is the work of the recipe sop/vit_l14_8gpu. Its 16 images of 336 pixels take 18.3 TFLOP, at the dry run's 135 TFLOP/s.
// The host's time for launching its kernels is assumed to equal the ResNet's.
func vitL() network {
	const legs = 48
	leg := throughput.Leg{Gradients: 304e6 / legs, Compute: 1. / legs, Launch: 1. / legs}
	return network{"ViT-L/14, ArcFace", throughput.Work{
		Compute: 136e-3, Launch: resNet().Launch, Embeddings: 16 * 768, Head: 0.79e6, Proxies: 11318 * 768,
		Legs: slices.Repeat([]throughput.Leg{leg}, legs),
	}}
}
