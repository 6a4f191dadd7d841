# Trains: a ViT-S/16 that DINO has pretrained, on In-Shop with the multi-similarity loss.
# Command: metrix train recipes/inshop/vit_s16.yaml --data DIR
extends: ../base/vit_s16.yaml
name: inshop_vit_s16
data: {layout: inshop}
train: {checkpoint_every_steps: 125} # an epoch
eval: {recall: [1, 10, 20, 30, 40]}
