# Trains: a ViT-S/16 that DINO has pretrained, with the hardest triplets of batches that have 32
#   classes x 6 images of each of 3 super classes.
# Reproduces: the settings of OML for SOP: github.com/OML-Team/open-metric-learning,
#   pipelines/features_extraction/extractor_sop/train_sop.yaml. Smaller datasets get smaller
#   batches.
# Score: R@1 86.6 published for SOP; not yet reproduced here.
# Settings: approximate; sop/oml_vit_s16.yaml has the epochs of OML.
# Command: metrix train recipes/oml.yaml --data DIR
#
# OML trains until somebody stops it, on two GPUs with a batch each; here a run ends after 10
# evaluations in a row that were none the better. Data without super classes make batches of all.
name: oml
seed: 42
data:
  size: 224
  resize: 224
  fit: crop
  filter: bicubic
  augment: {scale: [0.2, 1], ratio: [0.75, 1.3333333333333333], flip: 0.5}
model: {arch: vit_s16, pretrained: timm/vit_small_patch16_224.dino, head: none}
loss: {form: triplet, params: {margin: 0.15, hard: 1}, reduction: mean}
batch: {classes: 96, images: 6, super_classes: 3, micro: 48}
optimizer: {name: adam, lr: 1e-5, trunk_lr_scale: 1, weight_decay: 0, clip_value: 0}
schedule: {name: constant, warmup_epochs: 0}
train: {epochs: 100, eval_every_epochs: 1, patience: 10}
eval: {recall: [1, 2, 4, 8], select_on_test: "yes"}
