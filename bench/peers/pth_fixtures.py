#!/usr/bin/env python3
"""Write small files in all formats of torch.save, for the tests of package weights.

    python3 bench/peers/pth_fixtures.py internal/models/weights/testdata

expected.json holds every tensor's shape and values.

Recorded with PyTorch 1.13.
"""
import argparse
import collections
import json
import sys
import zipfile
from pathlib import Path

import torch
from torch import nn


def state():
    """Tensors of every kind that weights come in; every value is exact in each type."""
    base = torch.arange(24, dtype=torch.float32) / 4 - 2
    s = collections.OrderedDict()
    s["conv1.weight"] = base[:12].reshape(2, 3, 2)
    s["transposed"] = base[:6].reshape(2, 3).t()
    s["view"] = base[5:9]
    s["step"] = base.reshape(4, 6)[1:3, ::2]
    s["double"] = (base[:3] * 2).double()
    s["half"] = torch.tensor([1.5, -2.0**-14, 2.0**-24, 65504.0, float("inf")]).half()
    s["bfloat16"] = torch.tensor([1.5, -3.0, 2.0**100]).bfloat16()
    s["parameter"] = nn.Parameter(base[:2].clone())
    s["bn1.num_batches_tracked"] = torch.tensor(7)
    s["int32"] = torch.tensor([-5, 70000], dtype=torch.int32)
    s["int16"] = torch.tensor([-300], dtype=torch.int16)
    s["int8"] = torch.tensor([-7], dtype=torch.int8)
    s["uint8"] = torch.tensor([200], dtype=torch.uint8)
    s["bool"] = torch.tensor([True, False])
    s["empty"] = torch.zeros(0, 3)
    s._metadata = collections.OrderedDict([("", {"version": 1})])
    return s


def record(s):
    return {
        k: {"shape": list(v.shape), "values": [str(float(x)) for x in v.detach().double().flatten()]}
        for k, v in s.items()
    }


def wrapped(s):
    return collections.OrderedDict(("module." + k, v) for k, v in s.items())


def training(s):
    """What training scripts save: the state dict among other things, some of them unknown classes."""
    optimizer = torch.optim.SGD([s["parameter"]], lr=0.1, momentum=0.9)
    return {
        "epoch": 3,
        "arch": "resnet50",
        "args": argparse.Namespace(lr=0.1, data="x", rate=1e300, big=2**70, blob=b"\x00\xff"),
        "best": {1, 2},
        "state_dict": wrapped(s),
        "optimizer": optimizer.state_dict(),
    }


def main(folder):
    folder = Path(folder)
    s = state()
    torch.save(s, folder / "zip.pth")
    torch.save(wrapped(s), folder / "stream.pth", _use_new_zipfile_serialization=False)
    torch.save(training(s), folder / "training.pth")
    torch.save(training(s), folder / "training4.pth", pickle_protocol=4)
    torch.save(nn.Linear(1, 1), folder / "module.pth")
    (folder / "expected.json").write_text(json.dumps(record(s), indent=1) + "\n")
    for p in sorted(folder.glob("*.pth")):
        print(p.name, p.stat().st_size, "bytes, zip" if zipfile.is_zipfile(p) else "bytes")


if __name__ == "__main__":
    main(*sys.argv[1:])
