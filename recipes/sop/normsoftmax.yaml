# Trains: ResNet-50 on SOP with the normalised softmax (NormSoftmax, BMVC 2019).
# Score: R@1 79.55, R@10 91.54, R@100 96.66, R@1000 98.95 published for SOP; not yet reproduced.
# Settings: the authors' settings
# Command: metrix train recipes/sop/normsoftmax.yaml --data DIR
#
# Source of the scores and the command: the README of
# github.com/azgo14/classification_metric_learning at 6c90cec. The comments below name files in
# metric_learning.
#
# Differences from the source:
# - Its proxies start uniform. Here they are normal, with the same deviation.
# - It resets the momentum after the first epoch, and is evaluated after epochs 1, 6, 11 and so on.
# - It also applies weight decay to norms.
# - It computes in float32, and metrix on GPUs in bfloat16 unless engine.precision is set.
name: sop_normsoftmax
seed: 1
data: # train_classification.py
  layout: sop
  size: 224
  resize: 256
  fit: squeeze
  filter: bilinear
  augment: {crop: fixed, flip: 0.5}
model: # modules/featurizer.py; the embedding has the 2048 pooled features
  arch: resnet50
  pretrained: timm/resnet50.tv_in1k
  pool: mean
  head: plain_norm
  batchnorm: live
loss: # modules/losses.py, with a temperature of 0.05
  form: cosface
  params: {margin: 0, scale: 20}
  proxy_init: random
  proxy_std: 0.01276
batch: # README.md, sampler.py
  {classes: 15, images: 5, shards: 1, epoch: images, independent: "yes"}
optimizer: # README.md, train_classification.py
  name: sgd
  lr: 0.01
  momentum: 0.9
  weight_decay: 1e-4
  trunk_lr_scale: 1
  proxy_lr_scale: 1
  clip_value: 0
schedule: # README.md: one epoch for the proxies, and then twice 15
  name: multistep
  milestones: [16]
  factor: 0.1
  head_only_epochs: 1
  head_only_statistics: batch
  warmup_epochs: 0
train: {epochs: 31, eval_every_epochs: 5, checkpoint_every_steps: 794}
eval: {recall: [1, 10, 100, 1000]}
