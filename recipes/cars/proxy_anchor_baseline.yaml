# Trains: ResNet-50 on Cars196 with the proxy anchor loss, without mixup.
# Reproduces: proxy anchor, baseline, in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 87.6, R@2 92.3, R@4 95.5 published; not yet reproduced here.
# Command: metrix train recipes/cars/proxy_anchor_baseline.yaml --data DIR
extends: ../base/cars.yaml
name: cars_proxy_anchor_baseline
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
schedule: {every_epochs: 5, factor: 0.5}
train: {epochs: 60}
