# Trains: the same as vit_s16.yaml, with Metrix at embedding level.
# Command: metrix train recipes/sop/vit_s16_mixed.yaml --data DIR
extends: vit_s16.yaml
name: sop_vit_s16_mixed
mix: {level: embed, weight: 0.4}
