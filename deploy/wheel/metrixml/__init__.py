"""Deep metric learning with metrix: train, embed, search and export.

    run = metrixml.train("photos")
    with metrixml.load(run) as model:
        vectors = model.embed(["shoe.jpg"])
        hits = model.search("shoe.jpg", model.index("photos", "photos.npy"))

Every call drives the program `metrix`, so results are bitwise identical to those of the command line.
"""

import sys

# pip checks the version for the wheel, but nothing does after make install.
if sys.version_info < (3, 14):  # noqa: UP036
    raise ImportError(f"metrixml needs Python 3.14 or newer, and this is {sys.version.split()[0]}")

from ._model import Hits, Model, load
from ._process import MetrixError
from ._programs import coordinator, metrix, start, worker  # noqa: F401 (the console scripts)
from ._run import Run, compare
from ._train import train

__all__ = ["Hits", "MetrixError", "Model", "Run", "compare", "load", "train"]
