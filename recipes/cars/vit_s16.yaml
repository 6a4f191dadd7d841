# Trains: a ViT-S/16 that DINO has pretrained, on Cars with the multi-similarity loss.
# Command: metrix train recipes/cars/vit_s16.yaml --data DIR
extends: ../base/vit_s16.yaml
name: cars_vit_s16
data: {layout: cars}
train: {checkpoint_every_steps: 56} # an epoch
eval: {recall: [1, 2, 4, 8]}
