# conv4 from scratch on Grocery Store at 24 pixels.
extends: omniglot.yaml
data: {size: 24, resize: 28, augment: {scale: [0.3, 1], ratio: [0.75, 1.33], flip: 0.5}}
optimizer: {lr: 4e-3}
schedule: {warmup_epochs: 1}
train: {epochs: 40}
