"""The programs of metrix, which are in this package's folder bin together with oneDNN."""

import importlib.util
import os
import signal
import sys
from pathlib import Path
from typing import NoReturn

BIN = Path(__file__).parent / "bin"


def environment() -> dict[str, str]:
    """Returns the variables for a program. XLA's plugin is that of this environment, even if it is not activated."""
    variables = dict(os.environ)
    if (BIN / "xla").is_dir():  # make install-gpu has put the pinned plugin where the programs find it
        return variables
    plugins = importlib.util.find_spec("jax_plugins")
    for folder in (plugins.submodule_search_locations or []) if plugins else []:
        if any(Path(folder).glob("*/*plugin*.so")):
            variables.setdefault("METRIX_XLA_PLUGIN", str(Path(folder).parent))
    return variables


def start(program: str) -> NoReturn:
    """Replaces this process with a program, so that it gets the signals of a launcher."""
    for ignored in signal.SIGPIPE, signal.SIGXFSZ:  # by Python, and so by what it starts
        signal.signal(ignored, signal.SIG_DFL)
    os.execve(BIN / program, [program, *sys.argv[1:]], environment())


def metrix() -> NoReturn:
    start("metrix")


def coordinator() -> NoReturn:
    start("coordinator")


def worker() -> NoReturn:
    start("worker")
