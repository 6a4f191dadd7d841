"""Images as the files that metrix decodes."""

import io
import os
import struct
import zlib
from collections.abc import Iterable, Iterator
from typing import Any, Protocol

EXIF_ORIENTATION = 0x0112
BATCH_IMAGES = 128
BATCH_BYTES = 16 << 20
REQUEST_BYTES = 63 << 20  # the server's limit, less the form's headers


class PillowImage(Protocol):
    @property
    def mode(self) -> str: ...

    def getexif(self) -> Any: ...


class ArrayImage(Protocol):
    """A NumPy array of uint8: height x width, or height x width x channels (grey, RGB or RGBA)."""

    @property
    def shape(self) -> tuple[int, ...]: ...

    @property
    def dtype(self) -> Any: ...

    def tobytes(self) -> bytes: ...


type Image = str | os.PathLike[str] | bytes | PillowImage | ArrayImage


def _is_array(value: object) -> bool:
    return hasattr(value, "dtype") and hasattr(value, "__array_interface__")  # the second would load a PIL image


def is_image(value: Any) -> bool:
    """Tells one image from several. An array of three dimensions is one image if the last can be its channels."""
    if _is_array(value):
        numbers = value.dtype.kind in "uifb"
        return numbers and (value.ndim == 2 or value.ndim == 3 and value.shape[2] in (1, 3, 4))
    return isinstance(value, (str, os.PathLike, bytes)) or hasattr(value, "getexif")


def _from_array(array: Any, name: str) -> bytes:
    """Encodes an array without loss, and without Pillow."""
    if array.dtype != "uint8":
        raise TypeError(f"{name} is an array of {array.dtype}, whose range is unknown; scale it to 0..255 and convert it to uint8")
    if not is_image(array) or array.size == 0:
        raise ValueError(f"{name} has the shape {array.shape}; pass height x width x channels, with 1, 3 (RGB) or 4 (RGBA) channels")
    height, width = array.shape[:2]
    channels = array.size // (height * width)
    if channels < 4:
        return b"P%d %d %d 255\n" % (5 if channels == 1 else 6, width, height) + array.tobytes()
    rows = b"".join(b"\0" + row.tobytes() for row in array)
    chunks = {b"IHDR": struct.pack(">IIBBBBB", width, height, 8, 6, 0, 0, 0), b"IDAT": zlib.compress(rows, 1), b"IEND": b""}
    file = b"\x89PNG\r\n\x1a\n"
    for kind, data in chunks.items():
        file += struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))
    return file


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
        name = os.fspath(image)
        with open(image, "rb") as source:
            content = source.read(REQUEST_BYTES + 1)
    elif isinstance(image, bytes):
        content = image
    elif _is_array(image):
        content = _from_array(image, name)
    elif is_image(image):
        try:
            content = _lossless(image)
        except OSError as error:
            file = getattr(image, "filename", "")
            raise OSError(f"{file or name} cannot be decoded: {error}; repair it or leave it out") from error
    else:
        raise TypeError(
            f"{name} is of type {type(image).__name__}; pass paths, bytes, PIL images or NumPy arrays"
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
