# Trains: a ViT-S/16 that DINO has pretrained, on CUB with the multi-similarity loss.
# Command: metrix train recipes/cub/vit_s16.yaml --data DIR
extends: ../base/vit_s16.yaml
name: cub_vit_s16
data: {layout: cub}
train: {checkpoint_every_steps: 40} # an epoch
eval: {recall: [1, 2, 4, 8]}
