# Trains: DINOv2's ViT-L/14 at 336 pixels on SOP with ArcFace, on 8 GPUs with 16 images each.
# Reproduces: the settings of UNICOM's largest model: github.com/deepglint/unicom at f5b40e40,
#   scripts/sop_vit_l_14_336px.sh and retrieval.py. The backbone is another, and unicom.yaml lists
#   further differences. This recipe has not been trained, and claims no score.
# Command: metrix train recipes/sop/vit_l14_8gpu.yaml --data DIR --devices 8
#
# UNICOM draws images uniformly, and metrix classes. It applies the margin outside of the gradient,
# and its OneCycleLR also cycles Adam's first beta.
extends: ../unicom.yaml
name: sop_vit_l14_8gpu
data: {layout: sop, size: 336, resize: 336}
model: {arch: vit_l14, pretrained: facebook/dinov2-large, drop_path: 0.1}
batch: {classes: 128, micro: 16, epoch: images}
optimizer: {lr_batch_size: 128}
eval: {recall: [1, 10, 100, 1000]}
