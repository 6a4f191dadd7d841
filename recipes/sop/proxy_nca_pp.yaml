# Trains: ResNet-50 on SOP with ProxyNCA++ (ECCV 2020) and 2048 dimensions.
# Score: R@1 81.4 published for SOP; not yet reproduced here.
# Settings: approximate; the authors released no fixed schedule for SOP.
# Command: metrix train recipes/sop/proxy_nca_pp.yaml --data DIR
#
# Source of the score: the abstract of the paper, arXiv 2004.01113.
# Source of the settings: github.com/euwern/proxynca_pp at 217233d, in the files named below.
#
# Differences from the source:
# - It finds the milestones and the last epoch in a first run on half the training classes. This
#   recipe trains for all 80 epochs, and its milestone in their middle is an untested guess.
# - It draws classes anew for each batch, and metrix goes through them in turns.
# - A class of two images gives it two, and metrix repeats one.
# - Its two GPUs hold whole classes, and metrix spreads each class over both shards.
# - It resets Adam after the five epochs for the head and the proxies.
# - It does not clip the gradients of the proxies.
# - It computes in float16, and metrix on GPUs in bfloat16.
# - While the backbone is frozen, its batch norm uses batch statistics, and metrix's running ones.
name: sop_proxy_nca_pp
seed: 0 # README.md
data: # dataset/config.json, dataset/utils.py
  layout: sop
  size: 256
  resize: 288
  fit: crop
  filter: bilinear
  augment: {scale: [0.08, 1], ratio: [0.75, 1.3333333333333333], flip: 0.5}
model: # networks.py, train.py
  arch: resnet50
  pretrained: timm/resnet50.tv_in1k
  dim: 2048
  pool: max
  head: plain_norm_linear
  head_init: uniform
  batchnorm: live
loss: # loss.py, whose squared distances with a scale of 3 are 18 times the cosine distance
  form: proxy_nca
  params: {all: 1, temperature: 0.05555555555555555}
  proxy_init: random
  proxy_std: 0.125
batch: {classes: 64, images: 3, shards: 2, epoch: images} # config/sop.json, on two GPUs
optimizer: # config/sop.json, train.py
  name: adam
  lr: 0.024
  eps: 1
  weight_decay: 0
  trunk_lr_scale: 1
  proxy_lr_scale: 10000
  clip_value: 10
schedule: # train.py
  {name: multistep, milestone_steps: [13950], factor: 0.1, head_only_epochs: 5, warmup_epochs: 0}
train: # config/sop.json; 5 and 80 epochs of 310 steps
  {steps: 26350, eval_every_epochs: 0, eval_every_steps: 1550, checkpoint_every_steps: 310}
eval: {recall: [1, 10, 100, 1000]}
