# Trains: ResNet-50 on Cars196 with the multi-similarity loss, without mixup.
# Reproduces: multi-similarity, baseline, in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 87.8, R@2 92.7, R@4 95.3 published; not yet reproduced here.
# Command: metrix train recipes/cars/multi_similarity_baseline.yaml --data DIR
extends: ../base/cars.yaml
name: cars_multi_similarity_baseline
loss:
  form: multi_similarity
  params: {beta: 17.97, gamma: 75.66, margin: 0.77, miner: 1, epsilon: 0.39}
schedule: {every_epochs: 5, factor: 0.5}
train: {epochs: 60}
