# Long training on 960 images of Omniglot, which overfits.
extends: omniglot.yaml
mix: {weight: 1}
batch: {classes: 8, shards: 1}
optimizer: {lr: 4e-3}
schedule: {warmup_epochs: 5}
train: {epochs: 150}
