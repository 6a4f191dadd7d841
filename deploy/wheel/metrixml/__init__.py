"""Starts the programs of metrix, which lie in the folder bin of this package together with oneDNN."""

import importlib.util
import os
import signal
import sys
from pathlib import Path
from typing import NoReturn


def start(program: str) -> NoReturn:
    """Replaces this process with a program, so that it gets the signals of a launcher."""
    # XLA's plugin is that of this environment, also if the environment is not activated.
    plugins = importlib.util.find_spec("jax_plugins")
    for folder in (plugins.submodule_search_locations or []) if plugins else []:
        if any(Path(folder).glob("*/*plugin*.so")):
            os.environ.setdefault("METRIX_XLA_PLUGIN", str(Path(folder).parent))
    for ignored in signal.SIGPIPE, signal.SIGXFSZ:  # by Python, and so by what it starts
        signal.signal(ignored, signal.SIG_DFL)
    path = Path(__file__).parent / "bin" / program
    os.execv(path, [program, *sys.argv[1:]])


def metrix() -> NoReturn:
    start("metrix")


def coordinator() -> NoReturn:
    start("coordinator")


def worker() -> NoReturn:
    start("worker")
