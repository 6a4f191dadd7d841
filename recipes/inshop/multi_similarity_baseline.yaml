# Trains: ResNet-50 on In-Shop with the multi-similarity loss, without mixup.
# Reproduces: multi-similarity, baseline, in the paper's table for In-Shop (Metrix, ICLR 2022).
# Score: R@1 90.1, R@10 97.6, R@20 98.4 published; not yet reproduced here.
# Command: metrix train recipes/inshop/multi_similarity_baseline.yaml --data DIR
extends: ../base/inshop.yaml
name: inshop_multi_similarity_baseline
loss:
  form: multi_similarity
  params: {beta: 17.97, gamma: 75.66, margin: 0.77, miner: 1, epsilon: 0.39}
optimizer: {lr: 6e-4}
schedule: {every_epochs: 20, factor: 0.25, head_only_epochs: 1}
train: {epochs: 60}
