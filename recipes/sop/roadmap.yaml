# Trains: ResNet-50 on SOP with SupAP and a calibration loss (ROADMAP, NeurIPS 2021).
# Score: R@1 83.1 published for SOP; not yet reproduced here.
# Settings: the authors' settings
# Command: metrix train recipes/sop/roadmap.yaml --data DIR
#
# Source of the score: the archive of Papers with Code.
# Source of the settings: github.com/elias-ramzi/ROADMAP at fed37d7, with the README's command for
# SOP. The comments below name files in roadmap/config.
#
# Differences from the source:
# - It draws all super classes equally often, and metrix in proportion to their classes.
# - It draws classes and images anew for each batch, with replacement from a class of fewer than
#   four images. metrix goes through them in turns.
# - It crops from the image resized to 288 pixels, and metrix from the original.
# - It also applies weight decay to biases and norms.
# - It computes in float16, and metrix on GPUs in bfloat16.
# - metrix keeps the model with the best sum of R@1 and MAP@R on the test classes.
name: sop_roadmap
seed: 333 # README.md
data: # transform/sop_big.yaml
  layout: sop
  size: 256
  resize: 288
  fit: squeeze
  filter: bilinear
  augment: {scale: [0.16, 1], ratio: [0.75, 1.33], flip: 0.5}
model: # model/resnet.yaml
  arch: resnet50
  pretrained: timm/resnet50.tv_in1k
  dim: 512
  pool: mean
  head: linear
  head_init: uniform
  batchnorm: frozen
loss: # loss/roadmap.yaml
  form: contrastive
  reduction: nonzero
  params: {margin: 0.6, positive_margin: 0.9}
  second: {form: sup_ap, params: {temperature: 0.01, rho: 100, delta: 0.05, offset: 1.44}}
batch: {classes: 32, images: 4, super_classes: 2, shards: 2} # dataset/sop.yaml
optimizer: # optimizer/sop.yaml
  {name: adam, lr: 2e-5, trunk_lr_scale: 0.5, weight_decay: 1e-4, clip_value: 0}
schedule: # optimizer/sop.yaml; after 30 and 70 of its epochs, which have 660 steps
  {name: multistep, milestone_steps: [19800, 46200], factor: 0.3, warmup_epochs: 0}
train: # README.md, experience/default.yaml
  {steps: 66000, eval_every_epochs: 0, eval_every_steps: 3300, checkpoint_every_steps: 660}
eval: {recall: [1, 10, 100, 1000], select_on_test: "yes"}
