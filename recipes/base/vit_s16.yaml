# What the recipes that fine-tune a ViT-S/16 have in common. The weights are those of DINO's authors
# (dino_deitsmall16_pretrain.pth, Apache-2.0). Batch, crops and the rate of the backbone are those with
# which OML fine-tunes the same model; the loss is the one that did best in arXiv 2503.13045.
seed: 1
data:
  size: 224
  validation: 0.1 # the test classes choose nothing
  resize: 256
  augment: {scale: [0.2, 1], ratio: [0.75, 1.3333333333333333], flip: 0.5, color: 0}
model: {arch: vit_s16, dim: 384, head: linear, pretrained: weights/dino_deitsmall16_pretrain.pth}
loss: {form: multi_similarity, params: {beta: 2, gamma: 50, margin: 0.5, miner: 1}}
batch: {classes: 32, images: 6, micro: 24}
optimizer: {name: adamw, lr: 1e-3, trunk_lr_scale: 0.01, weight_decay: 1e-4, clip_value: 10}
schedule: {name: cosine, warmup_epochs: 1}
train: {epochs: 20, eval_every_epochs: 1, keep: 3}
