"""A metrix command as a child process.

Its standard input is a socket. The command announces facts on it, one JSON object per line, and stops when it closes,
which the kernel does however the interpreter ends (internal/cli/driven.go). In terminals and notebooks its output is a
pseudo-terminal, so it draws its own progress bars.
"""

import codecs
import contextlib
import fcntl
import json
import os
import selectors
import shutil
import signal
import socket
import struct
import subprocess
import sys
import termios
import time
import tty
import weakref
from collections.abc import Callable, Mapping, Sequence
from typing import TextIO

from ._programs import BIN, environment

POLL_SECONDS = 0.1
STOP_SECONDS = 600  # to finish the step and save a checkpoint
EXIT_INTERRUPTED = 130


class MetrixError(RuntimeError):
    """A failure of metrix, with its own message."""


def flags(**values: object) -> list[str]:
    """Writes keywords as flags. None and False are left out."""
    given = {name: value for name, value in values.items() if value is not None and value is not False}
    return [f"--{name}={os.fspath(v) if isinstance(v, os.PathLike) else v}" for name, v in given.items()]


def _screen() -> tuple[TextIO | None, bool]:
    """Returns the stream for progress, and whether it can redraw a line."""
    ipython = sys.modules.get("IPython")
    if ipython and hasattr(ipython.get_ipython(), "kernel"):
        return sys.stdout, True  # notebooks show standard error in red
    return sys.stderr, sys.stderr is not None and sys.stderr.isatty()


def _terminal() -> tuple[int, int]:
    ours, theirs = os.openpty()
    tty.setraw(theirs)
    columns = shutil.get_terminal_size((100, 24)).columns
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 24, columns, 0, 0))
    return ours, theirs


class Process:
    """A running command. It must be closed."""

    def __init__(self, args: Sequence[str], progress: bool, variables: Mapping[str, str] | None = None) -> None:
        self.facts: dict[str, str] = {}
        self.closed = False
        self._progress = progress
        self._lines = b""
        self._tail = ""  # of the output, for a crash without a message
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._socket, stdin = socket.socketpair()
        ours, theirs = _terminal() if progress and _screen()[1] else os.pipe()
        self._output = os.fdopen(ours, "rb", buffering=0)
        self._selector = selectors.PollSelector()
        self._selector.register(self._socket, selectors.EVENT_READ)
        self._selector.register(self._output, selectors.EVENT_READ)
        _processes.add(self)
        try:
            self._child = subprocess.Popen(
                [str(BIN / "metrix"), *args],
                stdin=stdin.fileno(),
                stdout=theirs,
                stderr=theirs,
                env={**environment(), **(variables or {}), "METRIX_DRIVEN": "1"},
                start_new_session=True,  # Ctrl-C reaches it once, through interrupt
            )
        except BaseException:
            self.release()
            raise
        finally:
            stdin.close()
            os.close(theirs)

    def poll(self, seconds: float = 0) -> bool:
        """Takes in what arrives within some seconds, and reports whether the command still runs."""
        if self.closed:
            return False
        running = self._child.poll() is None
        for _ in range(1024):
            ready = self._selector.select(seconds if running else 0)
            if not ready:
                break
            seconds = 0
            for key, _events in ready:
                self._read(key)
        return running

    def _read(self, key: selectors.SelectorKey) -> None:
        try:
            data = os.read(key.fd, 1 << 16)
        except OSError:  # how a pseudo-terminal ends
            data = b""
        if not data:
            self._selector.unregister(key.fileobj)
        elif key.fileobj is self._socket:
            *lines, self._lines = (self._lines + data).split(b"\n")
            for line in lines:
                self.facts.update(json.loads(line))
        else:
            text = self._decoder.decode(data)
            self._tail = (self._tail + text)[-2000:]
            stream = _screen()[0]
            if self._progress and stream:
                stream.write(text)
                stream.flush()

    def check(self) -> None:
        """Raises the error with which the command has ended, if any."""
        code = self._child.returncode
        if "error" in self.facts:
            raise MetrixError(self.facts["error"])
        if code == EXIT_INTERRUPTED:
            raise MetrixError(f"metrix was stopped by a signal. Its last output:\n{self._tail}")
        if code:
            how = f"was killed by signal {-code}" if code < 0 else f"ended with exit code {code}"
            hint = ", as happens when out of memory" if code == -signal.SIGKILL else ""
            raise MetrixError(f"metrix {how}{hint}. Its last output:\n{self._tail}")

    def interrupt(self) -> None:
        """Asks the command to save its work, and waits for it."""
        self._child.send_signal(signal.SIGINT)
        deadline = time.monotonic() + STOP_SECONDS
        while self.poll(POLL_SECONDS) and time.monotonic() < deadline:
            pass

    def close(self) -> None:
        """Ends the command at once. Its workers follow by themselves."""
        if not self.closed:
            self.release()
            self._child.kill()
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._child.wait(10)

    def release(self) -> None:
        """Closes this process's ends of the connections."""
        self.closed = True
        self._socket.close()
        self._output.close()


_processes: weakref.WeakSet[Process] = weakref.WeakSet()


def _release_all() -> None:
    """A forked process, such as a DataLoader's worker, must neither keep its parent's commands alive nor end them."""
    for process in list(_processes):
        process.release()


os.register_at_fork(after_in_child=_release_all)


def call(
    args: Sequence[str], progress: bool, watch: Callable[[Mapping[str, str]], None] | None = None
) -> Mapping[str, str]:
    """Runs a command to its end and returns its facts, with which it calls watch meanwhile.

    After an exception, such as KeyboardInterrupt, the command saves its work. A second one ends it at once.
    """
    with contextlib.closing(Process(args, progress)) as process:
        try:
            running = True
            while running:
                running = process.poll(POLL_SECONDS)
                if watch:
                    watch(process.facts)
        except BaseException:
            process.interrupt()
            raise
        process.check()
        return process.facts
