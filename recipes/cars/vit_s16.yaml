# Trains: a ViT-S/16 that DINO has pretrained, on Cars with the multi-similarity loss.
# Reproduces: no published run. OML's zoo has the same trunk, trained with hard triplets.
# Score: R@1 90.7 published for OML's; not yet measured here.
# Time: not yet measured; docs/reference/performance.md has the speed of a ViT-S/16.
# Command: metrix train recipes/cars/vit_s16.yaml --data DIR
extends: ../base/vit_s16.yaml
name: cars_vit_s16
data: {layout: cars}
train: {checkpoint_every_steps: 56} # an epoch
eval: {recall: [1, 2, 4, 8]}
