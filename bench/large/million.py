"""Packs and embeds a million generated images of 200 000 classes with four tasks, and prints what should not grow.

    python3 bench/large/million.py FOLDER [--images N] [--release METRIX]

FOLDER must be new, and needs 10 GB. The shards have the layout of img2dataset, with a JSON and a text file for each image.
The tasks read them and their pack from a bucket (store.py) without a cache,
and write to the disk. --release is the program of b7d18421, with which opening a pack is compared.
"""

import argparse
import json
import os
import random
import shutil
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable
from pathlib import Path

from measure import METRIX, RECIPE, run, train
from store import Store

TASKS, SHARDS, PER_CLASS = 4, 200, 5
SMALL, MEDIUM = SHARDS // 10, SHARDS * 4 // 10
TINY = "model.dim=16 train.steps=3 data.refit=no"
PPM = b"P6 16 16 255\n"


def member(name: str, content: bytes) -> bytes:
    """Returns a member of a tar file. Module tarfile would take minutes for all."""
    header = name.encode().ljust(100, b"\0") + b"0000644\0" + b"0000000\0" * 2 + b"%011o\0%011o\0" % (len(content), 0)
    header += b"%06o\0 0" % (sum(header) + sum(b"        0"))
    return header.ljust(tarfile.BLOCKSIZE, b"\0") + content + bytes(-len(content) % tarfile.BLOCKSIZE)


def describe(key: str, label: int, noise: random.Random) -> dict[str, object]:
    """Returns the JSON file of a sample, as img2dataset writes it."""
    return {
        "label": label,
        "caption": noise.randbytes(30).hex(),
        "url": "https://example.com/" + noise.randbytes(30).hex(),
        "key": key,
        "status": "success",
        "error_message": None,
        "width": 16,
        "height": 16,
        "original_width": 640,
        "original_height": 480,
        "exif": "{}",
        "sha256": noise.randbytes(32).hex(),
    }


def generate(work: Path, images: int) -> None:
    """Writes the shards, and two folders with the first of them. The images of a class are in different shards."""
    noise, each = random.Random(1), images // SHARDS
    for count in SMALL, MEDIUM, SHARDS:
        (work / f"shards{count}").mkdir()
    for shard in range(SHARDS):
        path = work / f"shards{SHARDS}/{shard:05}.tar"
        with path.open("wb") as out:
            for i in range(each):
                key = f"{shard * each + i:09}"
                out.write(member(key + ".ppm", PPM + noise.randbytes(3 * 16 * 16)))
                about = describe(key, shard // PER_CLASS * each + i, noise)
                out.write(member(key + ".json", json.dumps(about, indent=4).encode()))
                out.write(member(key + ".txt", str(about["caption"]).encode()))
            out.write(bytes(2 * tarfile.BLOCKSIZE))
        for count in SMALL, MEDIUM:
            if shard < count:
                (work / f"shards{count}" / path.name).hardlink_to(path)


def row(what: str, goal: str, result: float, digits: int = 0) -> None:
    print(f"| {what} | {goal} | {f'{result:,.{digits}f}'.replace(',', ' ')} |", flush=True)


class Bench:
    def __init__(self, work: Path) -> None:
        self.work, self.store, self.model = work, Store(work), work / "model"

    def start(self, command: list[object], name: str, **variables: str) -> subprocess.Popen:
        cache = {"METRIX_CACHE": "0", "XDG_CACHE_HOME": str(self.work / "caches" / str(time.monotonic_ns()))}
        environment = {key: value for key, value in os.environ.items() if not key.startswith(("AWS_", "GOGC"))}
        environment |= self.store.environment(name) | cache | variables
        with (self.work / f"{name}.log").open("w") as log:
            return subprocess.Popen(list(map(str, command)), stdout=log, stderr=log, env=environment)

    def start_tasks(self, command: list[object]) -> list[subprocess.Popen]:
        return [
            self.start([METRIX, *command], f"task{rank}", JOB_COMPLETION_INDEX=str(rank), PET_NNODES=str(TASKS))
            for rank in range(TASKS)
        ]

    def job(self, command: list[object]) -> list[int]:
        """Runs the tasks of a command, and returns their peak memory in MiB, sorted."""
        self.store.reset()
        ends = [os.wait4(task.pid, 0) for task in self.start_tasks(command)]
        if any(status for _, status, _ in ends):
            sys.exit(f"{command} failed; see the logs in {self.work}")
        return sorted(use.ru_maxrss >> 10 for _, _, use in ends)

    def kill_when(self, processes: list[subprocess.Popen], due: Callable[[], bool]) -> None:
        while not due():
            if all(process.poll() is not None for process in processes):
                sys.exit(f"{processes[0].args!r} ended too early; see the logs in {self.work}")
            time.sleep(0.02)
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()

    def stage(self, name: str, source: str, result: str, command: Callable[[str, Path], list[object]]) -> None:
        """Measures a command. Its source and its result have {} for the number of shards."""

        def of(shards: int, prefix: str = "") -> list[object]:
            return command("s3://bench/" + source.format(shards), self.work / (prefix + result.format(shards)))

        small, large = self.job(of(SMALL)), self.job(of(SHARDS))
        read = self.store.bytes.total()
        size = sum(file.stat().st_size for file in (self.work / source.format(SHARDS)).iterdir())
        row(f"{name}: most bytes that a task reads, %", "30", 100 * max(self.store.bytes.values()) / min(size, read), 1)
        row(f"{name}: requests for each MiB", "1", self.store.requests / (read / 2**20), 2)
        for which, place in ("largest task", -1), ("next task", -2):
            row(f"{name}: memory of the {which}, MiB", "", large[place])
            row(
                f"{name}: the same, as a multiple of that with a tenth of the shards",
                "1.2",
                large[place] / small[place],
                2,
            )
        row(f"{name}: parts lost by `kill -9`, for each task", "1", self.lost(of(SMALL, "killed-")) / TASKS, 2)

    def lost(self, command: list[object]) -> int:
        """Kills all tasks of a command, repeats it, and returns how many parts were read twice."""
        result = Path(str(command[-1]))

        def begun() -> int:
            shards = sum(n for name, n in self.store.reads.items() if name.endswith(".tar"))
            return (
                shards or self.store.reads[f"pack{SMALL}/pieces.records"] - TASKS
            )  # Each task also reads the summary.

        def finished() -> list[Path]:
            return list(self.work.glob(result.name + "*/part-*"))

        self.store.reset()
        self.kill_when(self.start_tasks(command), lambda: len(finished()) >= SMALL // 2)
        before, parts = begun(), int(finished()[0].name.split("-")[3])
        self.job(command)
        return before + begun() - parts

    def last_task(self, pack: Path) -> float:
        """Returns the CPU seconds of a task that finds all parts of a pack, and writes its index."""
        for name in "pack.json", "_manifest.json":
            (pack / name).unlink()
        source = "s3://bench/" + pack.name.replace("pack", "shards")
        _, status, use = os.wait4(self.start([METRIX, "data", "pack", source, pack], "last").pid, 0)
        if status or "written 0 of" not in (self.work / "last.log").read_text():
            sys.exit(f"the parts of {pack} were not merged; see the logs in {self.work}")
        return use.ru_utime + use.ru_stime

    def merging(self, images: int) -> None:
        """Measures what the tasks of `data pack` do not share. Adds an empty shard to the medium folder."""
        seconds = self.last_task(self.work / f"pack{SHARDS}")
        row("`data pack`: CPU time that is not shared, ms for 1 000 images", "30", 1e6 * seconds / images)
        pack = self.work / f"pack{MEDIUM}"
        command: list[object] = ["data", "pack", f"s3://bench/shards{MEDIUM}", pack]
        usual = self.job(command)[-1]
        shutil.rmtree(pack)
        (self.work / f"shards{MEDIUM}/{MEDIUM:05}.tar").write_bytes(bytes(tarfile.RECORDSIZE))
        row("`data pack`: memory with one empty shard, as a multiple", "1.1", self.job(command)[-1] / usual, 2)

    def plans(self, shards: int, images: int) -> None:
        def plan(*words: object) -> dict:
            command = [METRIX, "train", *words, "--data", self.work / f"pack{shards}", "--dry-run", "--json"]
            return json.loads(subprocess.run(list(map(str, command)), check=True, stdout=subprocess.PIPE).stdout)

        whole = plan(RECIPE, "--set=train.epochs=10", "--set=train.eval_every_epochs=1")
        head = plan("features", "--from", self.model)
        of = f"{images:,} images".replace(",", " ")
        row(
            f"{of}: trained on, %", "95" if shards == SHARDS else "", 100 * whole["data"]["train"]["images"] / images, 1
        )
        row(
            f"{of}: pairs ranked in ten epochs, millions",
            "constant",
            sum(s["pairs_ranked"] for s in whole["stages"]) / 1e6,
        )
        row(f"{of}: features that a head search holds", "constant", head["stages"][0]["images_embedded"])

    def in_flight(self) -> None:
        self.store.reset()
        self.store.latency = 0.5  # This server needs that long to accept hundreds of requests.
        out = self.work / "run"
        command = train(f"s3://bench/pack{SMALL}", out, TINY + " batch.classes=128 train.steps=1000 data.validation=0")
        self.kill_when([self.start(command, "train")], lambda: self.store.requests >= 3000)
        row("`train`: requests in flight", "128", self.store.most_in_flight)

    def opening(self, program: str, pack: Path) -> float:
        """Returns the least CPU time of `metrix audit`, which opens a pack and then refuses it."""
        command: list[object] = [program, "audit", self.model, pack, "--out", self.work / "audit"]
        uses = [os.wait4(self.start(command, "audit").pid, 0)[2] for _ in range(3)]
        if "is a pack" not in (self.work / "audit.log").read_text():
            sys.exit(f"{program} has not opened {pack}; see the logs in {self.work}")
        return min(use.ru_utime + use.ru_stime for use in uses)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--images", type=int, default=1_000_000)
    parser.add_argument("--release")
    args = parser.parse_args()
    work = args.folder.resolve()
    work.mkdir(parents=True)
    generate(work, args.images)
    bench, log = Bench(work), work / "log"
    run(log, METRIX, "data", "synth", work / "few", "--classes=6", "--test-classes=4", "--images=4", "--side=32")
    run(log, *train(work / "few", bench.model, TINY + " batch.classes=4 data.validation=0"))

    def embed(source: str, result: Path) -> list[object]:
        return ["embed", bench.model, source, "--threads=1", "--out", result]

    print("| | goal | result |\n|---|---|---|")
    bench.stage("`data pack`", "shards{}", "pack{}", lambda source, result: ["data", "pack", source, result])
    bench.merging(args.images)
    bench.stage("`embed` of the pack", "pack{}", "of-pack{}.parquet", embed)
    bench.stage("`embed` of the shards", "shards{}", "of-shards{}.parquet", embed)
    row("opening the pack, CPU s", "", bench.opening(METRIX, work / f"pack{SHARDS}"), 2)
    if args.release:
        run(log, args.release, "data", "pack", work / f"shards{SMALL}", work / "released")
        share = bench.opening(METRIX, work / f"pack{SMALL}") / bench.opening(args.release, work / "released")
        row("opening a tenth of it, % of the CPU time of b7d18421", "25", 100 * share)
    bench.in_flight()
    for shards in MEDIUM, SHARDS:
        bench.plans(shards, args.images // SHARDS * shards)


if __name__ == "__main__":
    main()
