# Trains: ResNet-50 on CUB-200-2011 with the multi-similarity loss, without mixup.
# Reproduces: multi-similarity, baseline, in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 67.8, R@2 77.8, R@4 85.6 published; not yet reproduced here.
# Command: metrix train recipes/cub/multi_similarity_baseline.yaml --data DIR
extends: ../base/cub.yaml
name: cub_multi_similarity_baseline
loss:
  form: multi_similarity
  params: {beta: 17.97, gamma: 75.66, margin: 0.77, miner: 1, epsilon: 0.39}
schedule: {every_epochs: 5, factor: 0.5}
train: {epochs: 60}
