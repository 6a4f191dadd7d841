"""Writes the datasets on which the releases train. They must never change, since all stored files refer to them."""

import pathlib
import random
import shutil
import struct
import zlib

Tiles = list[list[bytes]]


def tiles(motif: str, seed: str, noise: int = 45) -> Tiles:
    """Returns 4 x 4 colours that follow from the motif, with noise that follows from the seed."""
    shared, own = random.Random(motif), random.Random(seed)
    return [
        [bytes(shared.choice((50, 205)) + own.randint(-noise, noise) for _ in range(3)) for _ in range(4)]
        for _ in range(4)
    ]


def png(path: pathlib.Path, colours: Tiles, tile: int = 4) -> None:
    def chunk(kind: bytes, data: bytes) -> bytes:
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    side = 4 * tile
    rows = b"".join(b"\0" + b"".join(colour * tile for colour in colours[y // tile]) for y in range(side))
    header = chunk(b"IHDR", struct.pack(">IIBBBBB", side, side, 8, 2, 0, 0, 0))
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(b"\x89PNG\r\n\x1a\n" + header + chunk(b"IDAT", zlib.compress(rows)) + chunk(b"IEND", b""))


def classes(folder: pathlib.Path, names: str, numbers: range) -> None:
    """Writes a folder for each letter. The classes differ in size, and no two images look alike."""
    for k, name in enumerate(names):
        for i in numbers[: len(numbers) - k % 2]:
            png(folder / name / f"{name}{i}.png", tiles(name, f"{name}{i}"))


def table(path: pathlib.Path, header: str, rows: list[str]) -> None:
    path.write_text("\n".join([header, *rows]) + "\n")


def write(root: pathlib.Path) -> None:
    classes(root / "photos", "abcdefghijklmnop", range(7))
    classes(root / "probe", "abz", range(20, 23))
    classes(root / "given/train", "abcdefgh", range(6))
    classes(root / "given/test", "abcdefgh", range(6, 9))

    photos = [(f"photos/{p.parent.name}/{p.name}", p.parent.name) for p in sorted(root.glob("photos/*/*"))]
    table(root / "shop.csv", "path,label,colour", [f"{p},{c},{('red', 'blue')[ord(c) % 2]}" for p, c in photos])
    table(root / "left-out.csv", "path,label,split,left_out", [f"{p},{c},,{'yes' * (c in 'cn')}" for p, c in photos])
    table(root / "barcodes.csv", "path,label", [f"{p},{4006381333931 + ord(c) // 2 * 10**9:.5E}" for p, c in photos])

    classes(root / "shoots", "abcdefghijkl", range(8))
    shoots = [(p.parent.name, p.name, int(p.stem[1:]) // 2) for p in sorted(root.glob("shoots/*/*"))]
    table(root / "shoots/metadata.csv", "path,label,group", [f"{c}/{n},{c},{c}-{shoot}" for c, n, shoot in shoots])

    shutil.copytree(root / "photos", root / "copies")  # It also has identical files, within and across classes.
    for name in "abcdefghijklmnop":
        for i in range(3):
            shutil.copy(root / f"copies/{name}/{name}{i}.png", root / f"copies/{name}/twin{name}{i}.png")
    for source, name in ("ab", "ef", "kl"):
        shutil.copy(root / f"copies/{source}/{source}4.png", root / f"copies/{name}/stray{source}.png")

    for name in "abcdefghijkl":  # Each image also has an enlarged copy, whose name does not tell.
        for i in range(4):
            for tile in (16, 24):
                file = f"{random.Random(f'{name}{i}{tile}').getrandbits(32):08x}.png"
                png(root / "near-copies" / name / file, tiles(f"{name}{i}", name), tile)

    classes(root / "catalogue", "abcdefghijkl", range(7))
    for i in range(7):
        png(root / f"catalogue/unlabelled/u{i}.png", tiles("u", f"u{i}"))
