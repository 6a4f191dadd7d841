#!/usr/bin/env bash
# Installs into the folder DIR a Python with all that the export guide imports, and with the oldest timm that the guide names.
# PyTorch comes from conda-forge, whose build for CPUs is a small fraction of the size of PyPI's. It needs micromamba.
# Its version is pinned, since that timm cannot be imported with PyTorch 2.16. The version of Python is one that this build has.
#
#   scripts/pytorch-env.sh DIR
set -eu
rm -rf "$1"
timeout 900 micromamba create -q -y -p "$1" --override-channels -c conda-forge --no-pyc python=3.12 pip 'pytorch=2.13=cpu_generic*' 'torchvision=*=cpu*'
timeout 900 "$1/bin/python" -m pip install -q --disable-pip-version-check --root-user-action=ignore --no-compile timm==1.0.16 'transformers>=5' 'sentence-transformers>=6.3' onnxruntime 'pillow<13'
