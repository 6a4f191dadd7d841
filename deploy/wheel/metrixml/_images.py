"""Images as the files that metrix decodes."""

from __future__ import annotations

import io
import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Protocol, Union

EXIF_ORIENTATION = 0x0112
BATCH_IMAGES = 128
BATCH_BYTES = 16 << 20
REQUEST_BYTES = 63 << 20  # the server's limit, less the form's headers


class PillowImage(Protocol):
    @property
    def mode(self) -> str: ...

    def getexif(self) -> Any: ...


Image = Union[str, "os.PathLike[str]", bytes, PillowImage]


def is_image(value: object) -> bool:
    return isinstance(value, (str, os.PathLike, bytes)) or hasattr(value, "getexif")


def _lossless(image: Any) -> bytes:
    """Encodes a PIL image. Transparency and the EXIF orientation are kept, for metrix to treat as in any file."""
    if image.mode in ("I", "F"):
        raise ValueError(f"an image of mode {image.mode} has no fixed range of values; scale it and convert it to RGB")
    image.load()  # first: Pillow rotates a TIFF as it loads the pixels, and removes its orientation
    exif = image.getexif()
    upright = exif.get(EXIF_ORIENTATION, 1) == 1
    if image.mode not in ("1", "L", "LA", "P", "RGB", "RGBA", "I;16", "I;16B"):
        image = image.convert("RGBA" if image.mode in ("PA", "RGBa") else "RGB")
    file = io.BytesIO()
    small = 3 * image.width * image.height < REQUEST_BYTES
    if image.mode == "RGB" and upright and small and "transparency" not in image.info:
        image.save(file, "PPM")  # many times as fast as PNG
    else:
        image.save(file, "PNG", compress_level=1, exif=b"" if upright else exif.tobytes())
    return file.getvalue()


def encode(image: Image, number: int) -> tuple[str, bytes]:
    """Returns a name for errors, and the content of the file."""
    name = f"the image at index {number}"
    if isinstance(image, (str, os.PathLike)):
        name, content = os.fspath(image), Path(image).read_bytes()
    elif isinstance(image, bytes):
        content = image
    elif is_image(image):
        try:
            content = _lossless(image)
        except OSError as error:
            file = getattr(image, "filename", "")
            raise OSError(f"{file or name} cannot be decoded: {error}; repair it or leave it out") from error
    else:
        raise TypeError(
            f"{name} is of type {type(image).__name__}; pass paths, bytes or PIL images (Image.fromarray converts arrays)"
        )
    if len(content) > REQUEST_BYTES:
        raise ValueError(f"{name} has more than {REQUEST_BYTES >> 20} MiB; downscale it, or embed it with Model.index")
    return name, content


def batches(images: Iterable[Image]) -> Iterator[list[tuple[str, bytes]]]:
    """Encodes images lazily, in groups that fit a request."""
    batch: list[tuple[str, bytes]] = []
    size = 0
    for number, image in enumerate(images):
        name, content = encode(image, number)
        if batch and (len(batch) == BATCH_IMAGES or size + len(content) > BATCH_BYTES):
            yield batch
            batch, size = [], 0
        batch.append((name, content))
        size += len(content)
    if batch:
        yield batch
