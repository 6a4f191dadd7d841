# What the recipes in recipes/cars_half have in common: the paper's comparison on Cars196, scaled to
# CPUs. bench/real/cars_prepare.py makes the data. bench/real/README.md says how learning rate
# and schedule were chosen, and what differs from the paper.
seed: 1
data: {size: 112, resize: 128, refit: "no", augment: {scale: [0.25, 1], flip: 0.5}}
model: {pretrained: timm/resnet18.a1_in1k, dim: 512, head: linear, pool: class, batchnorm: live}
mix: {weight: 0.4, alpha: 2, pairs: both, per: step, hardest: 0}
batch: {classes: 20, images: 5, shards: 1, epoch: images}
optimizer: {name: adamw, lr: 2e-3, trunk_lr_scale: 1, weight_decay: 1e-4}
schedule: {name: step, warmup_epochs: 1, every_epochs: 29, factor: 0.1}
train: {epochs: 40, eval_every_epochs: 0, checkpoint_every_steps: 80}
eval: {recall: [1, 2, 4, 8]}
