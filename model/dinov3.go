package model

// dinov3 is a vision transformer of DINOv3 (Simeoni et al. 2025): as DINOv2, but with rotary positions, and without
// biases for queries, keys and values, which are 0 in the published weights. The published models have 4 registers.
func dinov3(name string, blocks, width int) Architecture {
	return vit{patch: 16, blocks: blocks, layerScale: true, eps: 1e-5, rotary: true}.architecture(name, width)
}
