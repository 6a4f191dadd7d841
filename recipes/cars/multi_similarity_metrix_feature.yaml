# Trains: ResNet-50 on Cars196 with the multi-similarity loss and Metrix at feature level.
# Reproduces: multi-similarity, "+feature", in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 89.6, R@2 94.2, R@4 96.0 published; not yet reproduced here.
# Command: metrix train recipes/cars/multi_similarity_metrix_feature.yaml --data DIR
extends: ../base/cars.yaml
name: cars_multi_similarity_metrix_feature
loss:
  form: multi_similarity
  params: {beta: 17.97, gamma: 75.66, margin: 0.77, miner: 1, epsilon: 0.39}
mix: {level: feature, hardest: 0}
schedule: {every_epochs: 5, factor: 0.5}
train: {epochs: 60}
