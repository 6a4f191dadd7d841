# Trains: ResNet-50 on CUB-200-2011 with the contrastive loss and Metrix at feature level.
# Reproduces: contrastive, "+feature", in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 67.4, R@2 77.9, R@4 85.7 published; not yet reproduced here.
# Command: metrix train recipes/cub/contrastive_metrix_feature.yaml --data DIR
extends: ../base/cub.yaml
name: cub_contrastive_metrix_feature
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
mix: {level: feature, hardest: 0}
schedule: {every_epochs: 10, factor: 0.1}
train: {epochs: 60}
