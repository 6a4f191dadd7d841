# Trains: ResNet-50 on CUB-200-2011 with the multi-similarity loss and Metrix at embedding level.
# Reproduces: multi-similarity, "+embed", in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 70.2, R@2 80.4, R@4 86.7 published; not yet reproduced here.
# Command: metrix train recipes/cub/multi_similarity_metrix_embed.yaml --data DIR
extends: ../base/cub.yaml
name: cub_multi_similarity_metrix_embed
loss:
  form: multi_similarity
  params: {beta: 17.97, gamma: 75.66, margin: 0.77, miner: 1, epsilon: 0.39}
mix: {level: embed}
schedule: {every_epochs: 10, factor: 0.5}
train: {epochs: 100}
