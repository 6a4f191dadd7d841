"""The weights that a model was loaded with."""

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path

MANIFEST = "manifest.json"  # has the hashes of a checkpoint's other files
AMENDMENT = "amendment.json"  # has a threshold that was stored after training


class Weights:
    """A checkpoint, or the name of a pretrained model with its commit.

    A run deletes old checkpoints when it is trained further, so the files of a checkpoint are also held in memory.
    """

    def __init__(self, name: str, is_checkpoint: bool, in_bucket: bool = False) -> None:
        self.name = name
        self._in_bucket = in_bucket  # name is a local copy
        folder = Path(name)
        files = [folder / MANIFEST, *folder.glob(AMENDMENT), *folder.glob("*.safetensors")] if is_checkpoint else []
        self._files = {file.name: file.read_bytes() for file in files}

    def _in_place(self) -> bool:
        try:
            return not self._files or Path(self.name, MANIFEST).read_bytes() == self._files[MANIFEST]
        except OSError:
            return False

    def is_original(self) -> bool:
        """Reports whether what a command stores in `source` reaches the run."""
        return self._in_place() and not self._in_bucket

    def reload_threshold(self) -> None:
        """Takes in the threshold that a command has stored in the checkpoint."""
        self._files[AMENDMENT] = Path(self.name, AMENDMENT).read_bytes()

    @contextlib.contextmanager
    def source(self) -> Iterator[str]:
        """Yields the argument for a command: the original, whose run has the scores for a model card, or else a copy."""
        if self._in_place():
            yield self.name
            return
        with tempfile.TemporaryDirectory(prefix="metrix-") as folder:
            for name, content in self._files.items():
                Path(folder, name).write_bytes(content)
            yield folder
