# Trains: a ViT-S/16 that DINO has pretrained, on SOP with the multi-similarity loss.
# Command: metrix train recipes/sop/vit_s16.yaml --data DIR
extends: ../base/vit_s16.yaml
name: sop_vit_s16
data: {layout: sop}
train: {checkpoint_every_steps: 354} # an epoch
eval: {recall: [1, 10, 100, 1000]}
