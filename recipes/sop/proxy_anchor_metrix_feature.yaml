# Trains: ResNet-50 on SOP with the proxy anchor loss and Metrix at feature level.
# Reproduces: proxy anchor, "+feature", in the paper's table for SOP (Metrix, ICLR 2022).
# Score: R@1 81.3, R@10 91.7, R@100 96.9 published; not yet reproduced here.
# Command: metrix train recipes/sop/proxy_anchor_metrix_feature.yaml --data DIR
extends: ../base/sop.yaml
name: sop_proxy_anchor_metrix_feature
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
mix: {level: feature, pairs: positive_negative, hardest: 0}
optimizer: {lr: 6e-4}
schedule: {every_epochs: 20, factor: 0.25, head_only_epochs: 1}
train: {epochs: 60}
