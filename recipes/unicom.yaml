# Trains: a vision transformer with ArcFace and without augmentation, as UNICOM (ICLR 2023) is
#   fine-tuned on SOP.
# Reproduces: the settings of its authors: github.com/deepglint/unicom,
#   unicom/scripts/sop_vit_b_16.sh. They begin with weights of their own, which metrix cannot read;
#   DINOv2 takes their place.
# Score: R@1 88.8 published for SOP with UNICOM's ViT-B/16; not yet reproduced here.
# Settings: approximate
# Command: metrix train recipes/unicom.yaml --data DIR
#
# They train a random 512 of the 768 dimensions in each step and evaluate the first 512; here all
# count. Their learning rate begins at 1/25 and not at 0. Batches have 64 images of as many classes.
# They have a stochastic depth of 0.1, which --set model.drop_path=0.1 adds.
name: unicom
seed: 1024
data:
  size: 224
  resize: 224
  fit: crop
  filter: bicubic
  augment: {scale: [1, 1], ratio: [1, 1], flip: 0} # the centre crop
model: {arch: vit_b14, pretrained: facebook/dinov2-base, dim: 768, head: linear}
loss: {form: arcface, params: {scale: 32, margin: 0.25}, proxy_init: random}
batch: {classes: 64, images: 1, micro: 16}
optimizer:
  {name: adamw, lr: 1e-5, trunk_lr_scale: 1, weight_decay: 0, proxy_lr_scale: 10, clip_value: 0}
schedule: {name: cosine, warmup_epochs: 6.4}
train: {epochs: 64, eval_every_epochs: 1}
eval: {recall: [1, 2, 4, 8], select_on_test: "yes"}
