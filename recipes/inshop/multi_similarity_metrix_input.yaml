# Trains: ResNet-50 on In-Shop with the multi-similarity loss and Metrix at input level.
# Reproduces: multi-similarity, "+input", in the paper's table for In-Shop (Metrix, ICLR 2022).
# Score: R@1 91.8, R@10 98.0, R@20 98.9 published; not yet reproduced here.
# Command: metrix train recipes/inshop/multi_similarity_metrix_input.yaml --data DIR
extends: ../base/inshop.yaml
name: inshop_multi_similarity_metrix_input
loss:
  form: multi_similarity
  params: {beta: 17.97, gamma: 75.66, margin: 0.77, miner: 1, epsilon: 0.39}
mix: {level: input, hardest: 1}
optimizer: {lr: 6e-4}
schedule: {every_epochs: 20, factor: 0.25, head_only_epochs: 1}
train: {epochs: 60}
