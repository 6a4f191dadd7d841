# conv4 from scratch on the products at 24 x 16 pixels.
extends: omniglot.yaml
data:
  size: 24
  width: 16
  resize: 24
  fit: squeeze
  augment: {scale: [0.75, 1], ratio: [0.6, 0.74], flip: 0.5}
batch: {classes: 32, images: 2}
optimizer: {lr: 4e-3}
schedule: {warmup_epochs: 4}
train: {epochs: 52}
