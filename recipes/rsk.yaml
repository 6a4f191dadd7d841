# Trains: ResNet-50 with the recall@k surrogate ("RS@k", CVPR 2022) on batches of up to 4000 images.
# Reproduces: the settings of its authors for SOP: github.com/yash0307/RecallatK_surrogate,
#   src/main.py and src/netlib.py. Smaller datasets get smaller batches, as there.
# Score: R@1 82.7 published for SOP; not yet reproduced here.
# Settings: approximate; sop/recall_at_k.yaml follows the authors' code more closely.
# Command: metrix train recipes/rsk.yaml --data DIR
#
# Biases and norms have no weight decay here, and an image is not compared with itself in the loss.
# For the mixup of the same publication: --set mix.level=embed --set mix.pairs=same_class
# --set mix.weight=1 --set mix.alpha=1 --set mix.per=pair.
name: rsk
seed: 1
data:
  size: 224
  resize: 256
  fit: crop
  filter: bilinear
  augment: {scale: [0.08, 1], ratio: [0.75, 1.3333333333333333], flip: 0.5}
model:
  arch: resnet50
  pretrained: timm/resnet50.tv_in1k
  dim: 512
  pool: gem
  head: norm_linear
  batchnorm: frozen
loss: {form: recall_at_k}
batch: {classes: 1000, images: 4, micro: 40}
optimizer: {name: adam, lr: 2e-4, trunk_lr_scale: 1, weight_decay: 4e-4, clip_value: 0}
schedule: {name: step, every_epochs: 25, factor: 0.3, warmup_epochs: 0}
train: {epochs: 55, eval_every_epochs: 5}
eval: {recall: [1, 2, 4, 8], select_on_test: "yes"}
