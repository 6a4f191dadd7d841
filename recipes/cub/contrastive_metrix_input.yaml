# Trains: ResNet-50 on CUB-200-2011 with the contrastive loss and Metrix at input level.
# Reproduces: contrastive, "+input", in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 66.3, R@2 77.1, R@4 85.2 published; not yet reproduced here.
# Command: metrix train recipes/cub/contrastive_metrix_input.yaml --data DIR
extends: ../base/cub.yaml
name: cub_contrastive_metrix_input
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
mix: {level: input, hardest: 1}
schedule: {every_epochs: 10, factor: 0.1}
train: {epochs: 60}
