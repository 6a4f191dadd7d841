# Trains: ResNet-50 on In-Shop with the proxy anchor loss, without mixup.
# Reproduces: proxy anchor, baseline, in the paper's table for In-Shop (Metrix, ICLR 2022).
# Score: R@1 90.0, R@10 97.4, R@20 98.2 published; not yet reproduced here.
# Command: metrix train recipes/inshop/proxy_anchor_baseline.yaml --data DIR
extends: ../base/inshop.yaml
name: inshop_proxy_anchor_baseline
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
optimizer: {lr: 6e-4}
schedule: {every_epochs: 20, factor: 0.25, head_only_epochs: 1}
train: {epochs: 60}
