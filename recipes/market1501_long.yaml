# Trains: DINOv2 ViT-S/14 for person re-identification on Market-1501, at 168 x 84 pixels.
# Command: metrix train recipes/market1501_long.yaml --data DIR
#
# The learning rate and its layer-wise decay were chosen in 300 steps at 98 x 42 pixels, with 150
# identities of the training split as the validation set.
extends: market1501.yaml
name: market1501_long
data:
  size: 168
  width: 84
  resize: 168
  augment: {erase: 0.5}
optimizer: {lr: 2e-4, layer_decay: 0.85}
train: {epochs: 12, checkpoint_every_steps: 50}
