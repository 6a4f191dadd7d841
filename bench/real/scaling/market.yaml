# conv4 from scratch on Market-1501 at 32 x 16 pixels.
extends: omniglot.yaml
data:
  size: 32
  width: 16
  resize: 32
  fit: squeeze
  augment: {scale: [0.85, 1], ratio: [0.45, 0.55], flip: 0.5}
optimizer: {lr: 4e-3}
schedule: {warmup_epochs: 1}
train: {epochs: 20}
