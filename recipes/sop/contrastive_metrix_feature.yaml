# Trains: ResNet-50 on SOP with the contrastive loss and Metrix at feature level.
# Reproduces: contrastive, "+feature", in the paper's table for SOP (Metrix, ICLR 2022).
# Score: R@1 77.5, R@10 89.1, R@100 95.5 published; not yet reproduced here.
# Command: metrix train recipes/sop/contrastive_metrix_feature.yaml --data DIR
extends: ../base/sop.yaml
name: sop_contrastive_metrix_feature
model: {batchnorm: frozen}
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
mix: {level: feature, hardest: 0}
batch: {shards: 0} # with frozen batch norm, the hardware decides
optimizer: {lr: 3e-5}
schedule: {every_epochs: 10, factor: 0.25, head_only_epochs: 5}
train: {epochs: 60}
