# Trains: ResNet-50 on CUB-200-2011 with the proxy anchor loss, without mixup.
# Reproduces: proxy anchor, baseline, in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 69.5, R@2 79.3, R@4 87.0 published; not yet reproduced here.
# Command: metrix train recipes/cub/proxy_anchor_baseline.yaml --data DIR
extends: ../base/cub.yaml
name: cub_proxy_anchor_baseline
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
schedule: {every_epochs: 5, factor: 0.5}
train: {epochs: 60}
