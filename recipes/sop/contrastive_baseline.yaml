# Trains: ResNet-50 on SOP with the contrastive loss, without mixup.
# Reproduces: contrastive, baseline, in the paper's table for SOP (Metrix, ICLR 2022).
# Score: R@1 74.9, R@10 87.0, R@100 93.9 published; not yet reproduced here.
# Command: metrix train recipes/sop/contrastive_baseline.yaml --data DIR
extends: ../base/sop.yaml
name: sop_contrastive_baseline
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
optimizer: {lr: 3e-5}
schedule: {every_epochs: 10, factor: 0.25, head_only_epochs: 5}
train: {epochs: 60}
