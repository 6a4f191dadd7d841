name: tiny
seed: 3
data:
  layout: auto
  path: ""
  decoder: go
  store: 24
  exif_rotation: auto
  validation: 0
  broken: end
  synth:
    kind: products
    classes: 0
    test_classes: 0
    images: 8
    side: 64
    seed: 1
  size: 16
  resize: 18
  fit: crop
  filter: bicubic
  augment:
    scale: [0.5, 1]
    ratio: [0.75, 1.333]
    flip: 0.5
    color: 0
    randaugment: 0
    magnitude: 9
    erase: 0.5
  mean: [0.485, 0.456, 0.406]
  std: [0.229, 0.224, 0.225]
model:
  arch: conv4
  dim: 8
  norm: group
  width: 8
  pool: gem
  head: norm_linear
  features: train
  registers: 0
  positions: antialiased
  lora: 0
  drop_path: 0
  frozen: ""
  batchnorm: live
  cut: ""
  pretrained: ""
  parent: ""
loss:
  form: subcenter_arcface
  params: {centers: 3}
  reduction: default
mix:
  level: none
  weight: 0.4
  alpha: 2
  pairs: both
  per: step
  hardest: 0
  partners: batch
  wire: float32
  images: load
  memory: "no"
  input:
    weight: 0.4
    alpha: 2
    pairs: both
    per: step
    hardest: 1
  feature:
    weight: 0.4
    alpha: 2
    pairs: both
    per: step
    hardest: 1
  embed:
    weight: 0.4
    alpha: 2
    pairs: both
    per: step
    hardest: 0
memory:
  size: 0
  start_step: 0
semi:
  labelled: 1
  least: 2
  unlabelled: 0
  weight: 1
  neighbors: 10
  damping: 0.5
  form: triplet
  margin: 0.2
  angle: 45
  signed: "no"
  orthogonal: "no"
batch:
  classes: 6
  images: 2
  shards: 3
  gradient_cache: "off"
  micro: 0
  super_classes: 0
optimizer:
  name: adamw
  lr: 0.001
  weight_decay: 0.0001
  momentum: 0.9
  betas: [0.9, 0.999]
  eps: 1e-08
  trunk_lr_scale: 1
  layer_decay: 1
  proxy_lr_scale: 1
  clip_value: 10
  clip_norm: 0
  average: 0.9
schedule:
  name: constant
  warmup_epochs: 0
  every_epochs: 10
  factor: 0.25
  head_only_epochs: 0
  min_lr: 0
train:
  epochs: 60
  steps: 20
  eval_every_epochs: 0
  eval_every_steps: 0
  checkpoint_every_steps: 10
  patience: 0
  keep: 1
  wire: exact
eval:
  recall: [1, 2, 4, 8]
  geometry: "no"
compare: none
workers: 2
engine:
  name: gorgonia
  precision: f32
  isa: sse41
  threads: 0
