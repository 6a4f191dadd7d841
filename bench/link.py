#!/usr/bin/env python3
"""Times whole steps of `metrix train` on two hosts with a slow link, beside PyTorch's DistributedDataParallel.

Each host is a network namespace with one core, and trains a ResNet-18 on 32 images of 64 pixels. At 300 Mbit/s, the ratio of
link to compute is about that of GPU nodes at 10 Gbit/s. metrix loads its images and encrypts its connections; DDP does neither.
Needs root, two idle cores, iproute2, util-linux, and a Python with torch and torchvision. A round takes about three minutes.

Efficiency is the time of a step alone over that of a step together. Overlap is the share of the step alone that the transfer hides.
Both are computed in each round; the table has the medians of the rounds.
"""

import argparse
import contextlib
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

PEERS = Path(__file__).resolve().parent / "peers"
PARAMETERS = 11_439_168
IMAGES = 32  # of each host
WARM_UP, TIMED = 4, 8  # steps
TIMEOUT = 600  # seconds, of one training


@dataclass
class Step:
    seconds: float
    sent: float  # bytes of the first host's interface, with all headers


def run(*command: object) -> None:
    subprocess.run([str(word) for word in command], check=True, timeout=TIMEOUT, stdout=subprocess.DEVNULL)


class Hosts:
    """Two hosts that share no memory, joined by a cable."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.names = [f"link{os.getpid()}-{i}" for i in range(2)]

    @contextlib.contextmanager
    def up(self) -> Iterator[None]:
        with contextlib.ExitStack() as undo:
            for name in self.names:
                run("ip", "netns", "add", name)
                undo.callback(run, "ip", "netns", "delete", name)
            run("ip", "-n", self.names[0], "link", "add", "eth0", "type", "veth", "peer", "eth0", "netns", self.names[1])
            for i, name in enumerate(self.names):
                run("ip", "-n", name, "address", "add", f"10.77.0.{i + 1}/24", "dev", "eth0")
                for device in ("lo", "eth0"):
                    run("ip", "-n", name, "link", "set", device, "up")
            yield

    def throttle(self, mbit: int) -> None:
        for name in self.names:
            bucket = ["tbf", "rate", f"{mbit}mbit", "burst", "256k", "latency", "20ms"]
            run("tc", "-n", name, "qdisc", "replace", "dev", "eth0", "root", *bucket)

    def train(self, command: Callable[[int], list[str]], log: Path) -> Step:
        """Runs a command on each host, and times the steps that appear as lines in a log."""
        with contextlib.ExitStack() as undo:
            processes = [undo.enter_context(self.start(i, command(i))) for i in range(2)]
            step = watch(log, processes[0])
            codes = [process.wait(TIMEOUT) for process in processes]
        if step is None or any(codes):
            outputs = [(self.folder / f"host{i}.log").read_text()[-2000:] for i in range(2)]
            sys.exit("link: the training has failed:\n" + "\n".join(outputs))
        return step

    @contextlib.contextmanager
    def start(self, i: int, command: list[str]) -> Iterator[subprocess.Popen[bytes]]:
        core = sorted(os.sched_getaffinity(0))[i]
        host = ["ip", "netns", "exec", self.names[i], "taskset", "-c", str(core)]
        host += ["unshare", "--uts", "--pid", "--kill-child", "--mount-proc"]
        host += ["sh", "-c", 'hostname "$0" && "$@"', f"host{i}"]
        with (self.folder / f"host{i}.log").open("w") as output:
            process = subprocess.Popen(host + command, stdout=output, stderr=output)
        try:
            yield process
        finally:
            process.kill()
            process.wait()


def sent_bytes(process: subprocess.Popen[bytes]) -> int:
    lines = Path(f"/proc/{process.pid}/net/dev").read_text().splitlines()
    return next(int(line.split()[9]) for line in lines if line.split()[0] == "eth0:")


def watch(log: Path, process: subprocess.Popen[bytes]) -> Step | None:
    """Returns the median step after the warm-up, or None if the process ends before."""
    marks: list[tuple[float, int]] = []
    deadline, size = time.monotonic() + TIMEOUT, 0
    while len(marks) < WARM_UP + TIMED:
        if process.poll() is not None or time.monotonic() > deadline:
            return None
        time.sleep(0.005)
        if log.exists() and log.stat().st_size != size:
            size = log.stat().st_size
            mark = (time.monotonic(), sent_bytes(process))
            marks += [mark] * (log.read_text().count('"loss"') - len(marks))
    steps = list(pairwise(marks[WARM_UP - 1 :]))
    return Step(statistics.median(b[0] - a[0] for a, b in steps), statistics.mean(b[1] - a[1] for a, b in steps))


def time_metrix(hosts: Hosts, args: argparse.Namespace, setting: str) -> Step:
    """setting is `alone`, or a wire, which a slash and a transport may follow."""
    out = Path(tempfile.mkdtemp(dir=hosts.folder))
    tasks = 1 if setting == "alone" else 2
    wire, _, transport = setting.replace("alone", "exact").partition("/")
    keys = {
        "train.wire": wire,
        "train.steps": WARM_UP + TIMED + 1,
        "batch.classes": tasks * IMAGES // 4,
        "batch.shards": tasks * args.shards,
    }
    command = [args.metrix, "train", str(PEERS / "link.yaml"), "--data", str(hosts.folder / "pack"), "--workers", "1"]
    command += [word for key, value in keys.items() for word in ("--set", f"{key}={value}")]
    if tasks > 1:
        command += ["--tasks", "2", "--address", "eth0"]
    if transport:
        command += ["--transport", transport]
    return hosts.train(lambda i: [*command, "--out", str(out / str(i // tasks))], out / "0" / "steps.jsonl")


def time_ddp(hosts: Hosts, args: argparse.Namespace, setting: str) -> Step:
    log = Path(tempfile.mkdtemp(dir=hosts.folder)) / "steps.jsonl"
    # These settings keep malloc from returning every large tensor to the system.
    command = ["env", "MALLOC_MMAP_MAX_=0", f"MALLOC_TRIM_THRESHOLD_={1 << 32}", "GLOO_SOCKET_IFNAME=eth0"]
    command += ["OMP_NUM_THREADS=1", args.python, str(PEERS / "link_ddp.py"), setting, str(WARM_UP + TIMED + 1), str(log)]
    return hosts.train(lambda i: [*command, str(i)], log)


def measure(hosts: Hosts, args: argparse.Namespace) -> Iterator[tuple[str, list[float]]]:
    """Yields the name and the figures of each row, for one round."""
    for program, timer, settings in (("metrix", time_metrix, args.wires), ("DDP", time_ddp, args.hooks)):
        if not settings:
            continue
        alone = timer(hosts, args, "alone").seconds
        for mbit in args.rates:
            hosts.throttle(mbit)
            for setting in settings:
                step = timer(hosts, args, setting)
                hidden = alone + 8 * step.sent / mbit / 1e6 - step.seconds
                figures = [alone, step.seconds, 100 * alone / step.seconds, 100 * hidden / alone, step.sent / PARAMETERS]
                yield f"{mbit} | {program} | {setting}", figures


def print_table(rows: dict[str, list[list[float]]]) -> None:
    print("| Mbit/s | program | setting | alone, s | step, s | efficiency, % | overlap, % | bytes per parameter |")
    print("|---" * 8 + "|")
    for name, rounds in rows.items():
        medians = [statistics.median(column) for column in zip(*rounds, strict=True)]
        print("| {} | {:.2f} | {:.2f} | {:.0f} | {:.0f} | {:.2f} |".format(name, *medians))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--metrix", default="bin/metrix")
    parser.add_argument("--python", default=sys.executable, help="one with torch and torchvision")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--rates", type=int, nargs="+", default=[300], help="Mbit/s in each direction")
    parser.add_argument("--wires", nargs="*", default=["exact", "short", "byte", "byte/nats"], help="WIRE[/TRANSPORT]")
    parser.add_argument("--hooks", nargs="*", default=["f32", "bf16"], choices=["f32", "bf16"], help="of DDP")
    parser.add_argument("--shards", type=int, default=1, help="of metrix on each host")
    args = parser.parse_args()
    if os.geteuid() != 0 or len(os.sched_getaffinity(0)) < 2:
        sys.exit("link: needs root, for network namespaces, and two cores")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    rows: dict[str, list[list[float]]] = {}
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        run(args.metrix, "data", "synth", folder / "files", "--classes", 100, "--images", 8, "--side", 64, "--test-classes", 2)
        run(args.metrix, "data", "pack", folder / "files", folder / "pack", "--side", 64)
        hosts = Hosts(folder)
        with hosts.up():
            for _ in range(args.rounds):
                for row, figures in measure(hosts, args):
                    print(row, json.dumps([round(x, 3) for x in figures]), file=sys.stderr)
                    rows.setdefault(row, []).append(figures)
    print_table(rows)


if __name__ == "__main__":
    main()
