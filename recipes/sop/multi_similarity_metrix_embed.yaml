# Trains: ResNet-50 on SOP with the multi-similarity loss and Metrix at embedding level.
# Reproduces: multi-similarity, "+embed", in the paper's table for SOP (Metrix, ICLR 2022).
# Score: R@1 78.5, R@10 91.3, R@100 96.7 published; not yet reproduced here.
# Command: metrix train recipes/sop/multi_similarity_metrix_embed.yaml --data DIR
extends: ../base/sop.yaml
name: sop_multi_similarity_metrix_embed
loss:
  form: multi_similarity
  params: {beta: 17.97, gamma: 75.66, margin: 0.77, miner: 1, epsilon: 0.39}
mix: {level: embed}
optimizer: {lr: 6e-4}
schedule: {every_epochs: 20, factor: 0.25, head_only_epochs: 1}
train: {epochs: 60}
