# Trains: the ViT-S/16 that DINO has pretrained, on the icons of icons.yaml at 64 px.
# Command: metrix train recipes/icons-vit.yaml --data DIR
#   after fetching the weights (docs/guides/models.md).
extends: base/vit_s16.yaml
name: icons-vit
data:
  size: 64
  resize: 64
  validation: 0
  augment: {scale: [0.7, 1], ratio: [0.87, 1.15], flip: 0, color: 0.2}
model: {pretrained: weights/dino/model.safetensors}
batch: {classes: 16, images: 4, shards: 2, micro: 0}
optimizer: {lr_batch_size: 64}
train: {epochs: 3, eval_every_epochs: 0, keep: 1}
eval: {recall: [1, 2, 4, 8]}
