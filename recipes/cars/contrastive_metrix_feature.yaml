# Trains: ResNet-50 on Cars196 with the contrastive loss and Metrix at feature level.
# Reproduces: contrastive, "+feature", in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 85.1, R@2 91.1, R@4 94.6 published; not yet reproduced here.
# Command: metrix train recipes/cars/contrastive_metrix_feature.yaml --data DIR
extends: ../base/cars.yaml
name: cars_contrastive_metrix_feature
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
mix: {level: feature, hardest: 0}
schedule: {every_epochs: 10, factor: 0.1}
train: {epochs: 60}
