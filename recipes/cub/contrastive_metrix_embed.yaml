# Trains: ResNet-50 on CUB-200-2011 with the contrastive loss and Metrix at embedding level.
# Reproduces: contrastive, "+embed", in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 66.4, R@2 77.6, R@4 85.4 published; not yet reproduced here.
# Command: metrix train recipes/cub/contrastive_metrix_embed.yaml --data DIR
extends: ../base/cub.yaml
name: cub_contrastive_metrix_embed
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
mix: {level: embed}
schedule: {every_epochs: 10, factor: 0.1}
train: {epochs: 60}
