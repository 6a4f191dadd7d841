# Trains: ResNet-50 on Cars196 with the contrastive loss and Metrix at embedding level.
# Reproduces: contrastive, "+embed", in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 83.9, R@2 90.3, R@4 94.1 published; not yet reproduced here.
# Command: metrix train recipes/cars/contrastive_metrix_embed.yaml --data DIR
extends: ../base/cars.yaml
name: cars_contrastive_metrix_embed
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
mix: {level: embed}
schedule: {every_epochs: 10, factor: 0.1}
train: {epochs: 60}
