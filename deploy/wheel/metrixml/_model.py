"""Inference: embed, index, search and export."""

import base64
import collections
import json
import os
import threading
import warnings
import weakref
from collections.abc import Iterable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any, NotRequired, Self, TypedDict

from ._images import Image, batches, encode, is_image
from ._process import MetrixError, call, flags
from ._server import Server
from ._train import DataFrame, dataset
from ._weights import Weights

if TYPE_CHECKING:
    import numpy
    from numpy.typing import NDArray

type Embeddings = NDArray[numpy.float32]  # evaluated lazily, so that signatures can be shown without NumPy

IN_FLIGHT = 2  # requests, so that the server never waits for the next


class Hit(TypedDict):
    path: str  # relative to the indexed folder
    label: str
    similarity: float  # cosine
    image: int  # row of the index
    box: NotRequired[list[int]]  # xmin, ymin, xmax and ymax, if the row has a box
    columns: NotRequired[dict[str, str]]  # the other columns of the indexed table, as text


class Hits(list[Hit]):
    """The nearest images, most similar first.

    Attributes:
        prediction: `class` (None for unknown), `nearest_class`, `similarity` and `threshold`; None without labels.
            Without a threshold, `class` is only the nearest one, and `note` says so.
    """

    prediction: dict[str, Any] | None = None


class Model:
    """A model in a private server process, as `load` returns it. Calls from several threads take turns."""

    def __init__(
        self,
        source: str | os.PathLike[str] | Weights,
        engine: str,
        threads: int | None,
        progress: bool,
        fit: str | None = None,
        precision: str | None = None,
    ) -> None:
        self._weights = source if isinstance(source, Weights) else Weights(os.fspath(source), False)
        self._options = (engine, threads, progress, fit, precision)
        self._flags = flags(engine=engine, threads=threads, fit=fit, precision=precision)
        self._progress = progress
        self._lock = threading.RLock()
        self._closed = False
        self._index: tuple[str, int, int] | None = None  # path, inode and time of the file that the server has
        self._server = self._start("")
        self._id = self._server.process.facts["id"]  # an index with another fit gives the server another one
        if not isinstance(source, Weights):
            facts = self._server.process.facts
            in_bucket = "://" in os.fspath(source)
            self._weights = Weights(facts.get("checkpoint") or facts["pretrained"], "checkpoint" in facts, in_bucket)
        _models.add(self)

    def __reduce__(self) -> tuple[type[Model], tuple[object, ...]]:
        """A copy has the same weights, in a server of its own."""
        return Model, (self._weights, *self._options)

    def _start(self, index: str) -> Server:
        with self._weights.source() as source:
            return Server([*self._flags, f"--index={index}", "--", source], self._progress)

    def _serving(self, index: str | os.PathLike[str] | None = None) -> Server:
        """Returns the server, after restarting it if it has ended or does not have the index."""
        if self._closed:
            raise ValueError("the model is closed; load it again")
        wanted = None
        if index is not None and "://" in os.fspath(index):  # the server follows a bucket by itself
            wanted = (os.fspath(index), 0, 0)
        elif index is not None:
            manifest = Path(index, "_manifest.json")  # of an index in parts, whose folder also changes during an update
            status = os.stat(manifest if manifest.exists() else index)
            wanted = (os.path.abspath(index), status.st_ino, status.st_mtime_ns)
        other_fit = index is None and self._index is not None and self._server.process.facts["id"] != self._id
        if other_fit:
            warnings.warn(
                "these embeddings cannot be compared with the index that was searched, which has another fit; "
                "pass its fit to metrixml.load",
                stacklevel=3,
            )
        if other_fit or not self._server.process.poll() or wanted not in (None, self._index):
            self._server.close()
            self._server, self._index = self._start(wanted[0] if wanted else ""), wanted
        return self._server

    def embed(self, images: Iterable[Image]) -> Embeddings:
        """Returns the L2-normalised embeddings of paths, bytes, PIL images or uint8 arrays, as an array of N x dim."""
        import numpy  # here, so that the console scripts start without it

        if is_image(images):
            raise TypeError("embed takes a list of images: write [image] for one, and use Model.index for a folder")
        rows: list[Embeddings] = []
        pending: collections.deque[Future[list[Embeddings]]] = collections.deque()
        is_one_image = isinstance(images, (list, tuple)) and len(images) == 1

        def request(batch: list[tuple[str, bytes]]) -> list[Embeddings]:
            answer = server.post("/v1/embeddings", batch, [("encoding_format", "base64")])
            return [numpy.frombuffer(base64.b64decode(row["embedding"]), "<f4") for row in answer["data"]]

        def collect(leave: int) -> None:
            while len(pending) > leave:
                rows.extend(pending.popleft().result())

        with self._lock:
            server = self._serving()
            pool = ThreadPoolExecutor(IN_FLIGHT)
            try:
                for batch in batches(images):
                    if is_one_image:  # A new thread would add a millisecond.
                        rows.extend(request(batch))
                    else:
                        pending.append(pool.submit(request, batch))
                    collect(IN_FLIGHT)
                collect(0)
            except KeyboardInterrupt:
                server.close()  # ends the requests in flight; the next call starts another
                raise
            finally:
                pool.shutdown(cancel_futures=True)
        if not rows:
            return numpy.empty((0, int(server.process.facts["dimensions"])), numpy.float32)
        return numpy.stack(rows)

    def index(
        self,
        images: str | os.PathLike[str] | DataFrame,
        out: str | os.PathLike[str],
        *,
        force: bool = False,
        remove: bool = False,
        skip_broken: bool = False,
        fit: str | None = None,
    ) -> Path | str:
        """Embeds a folder, table or DataFrame into the .npy or .parquet file out, for `search`, and returns its path.

        Only new and changed images are embedded. force rebuilds another model's file, but then removes many images only with
        remove. In this model's own file, either allows that. skip_broken goes on however many images cannot be read.
        fit is "crop" or "squeeze", for a pretrained model; give it to `load` instead if `embed` must match the index.
        If out lies in a bucket, the result is its address.
        """
        options = flags(out=out, update=True, force=force or remove, fit=fit)
        options += flags(**{"guard-rebuild": not remove, "skip-broken": skip_broken})
        with self._weights.source() as source:
            call(["embed", *self._flags, *options, "--", source, dataset(images)], self._progress)
        return os.fspath(out) if "://" in os.fspath(out) else Path(out).absolute()

    def search(
        self,
        image: Image,
        index: str | os.PathLike[str],
        *,
        top: int = 10,
        threshold: float | None = None,
        classes: str | Iterable[str] | None = None,
        filter: Mapping[str, str | Iterable[str]] | None = None,
        group_by: str | None = None,
    ) -> Hits:
        """Returns the top nearest neighbours of an image in an index, which `index` or `metrix embed` has written.

        Args:
            threshold: Overrides the similarity below which the predicted class is unknown.
            classes: Searches only in these classes.
            filter: Searches only in the rows that have one of the values in each column, such as
                `{"category": ["bags", "shoes"], "in_stock": "yes"}`. Values are text.
            group_by: Returns only the best hit of each value of this column; "class" gives one hit per class.
        """
        fields: list[tuple[str, object]] = [("top", top), ("threshold", threshold), ("group_by", group_by)]
        if classes is not None:
            fields += [("class", name) for name in _texts("classes", classes)]
        if ("class", "") in fields:  # the server would take it for a form's empty field
            raise ValueError("classes has an empty name; filter={'label': ''} finds the rows without a label")
        for column, values in (filter or {}).items():
            fields += [("filter", f"{column}={value}") for value in _texts(f"filter[{column!r}]", values)]
        with self._lock:
            answer = self._serving(index).post("/v1/search", [encode(image, 0)], fields)
        found = answer["results"][0]
        hits = Hits(found["hits"] or [])
        hits.prediction = found.get("prediction")
        return hits

    def evaluate(
        self,
        queries: str | os.PathLike[str] | DataFrame,
        index: str | os.PathLike[str],
        *,
        threshold: float | None = None,
        calibrate: bool = False,
        split: str | None = None,
    ) -> dict[str, Any]:
        """Searches a labelled folder, table or DataFrame in an index, and returns the object of `metrix eval --json`.

        `accuracy` has the `count` of right classes `of` the queries. `errors` has the rates at the threshold, if there
        is one. calibrate calibrates the threshold on these queries, and stores it in the run's checkpoint. It
        raises MetrixError if that would accept most impostors. With a threshold, calibrate stores that one.

        Images that the model was fitted on are no queries, and MetrixError is raised if no others are left. split is
        the command's --split: "all" scores those images too.
        """
        options = flags(index=index, threshold=threshold, calibrate=calibrate, split=split)
        with self._lock:
            if calibrate and not self._weights.is_original():
                raise MetrixError(
                    "the threshold cannot be stored, since the model's checkpoint is in a bucket or no longer in its run; "
                    "load the run again, or use metrix eval --calibrate"
                )
            with self._weights.source() as source:
                facts = call(["eval", *self._flags, *options, "--", source, dataset(queries)], self._progress)
            if calibrate:
                self._weights.reload_threshold()
                self._server.close()  # the next call starts one with the new threshold
        scores: dict[str, Any] = json.loads(facts["scores"])
        return scores

    def export(self, out: str | os.PathLike[str], *, format: str | None = None, force: bool = False) -> Path:
        """Writes the model as "onnx", "safetensors" or "huggingface", by default by the extension, and returns its path."""
        with self._weights.source() as source:
            call(["export", *flags(out=out, format=format, force=force), "--", source], self._progress)
        return Path(out).absolute()

    def close(self) -> None:
        """Ends the server. That also happens when the model is garbage-collected or the interpreter ends."""
        with self._lock:
            self._closed = True
            self._server.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"Model({self._weights.name!r})"


def _texts(name: str, values: object) -> list[str]:
    """Refuses what is no text, as 7 is not "007", and an empty list, which would filter nothing."""
    texts: list[Any] = list(values) if isinstance(values, Iterable) and not isinstance(values, str) else [values]
    if not texts:
        raise ValueError(f"{name} is empty; give at least one value, or leave it out")
    for text in texts:
        if not isinstance(text, str):
            raise TypeError(f"{name} has {text!r}; values are compared as text, so write them as the table does")
    return texts


_models: weakref.WeakSet[Model] = weakref.WeakSet()


def _renew_locks() -> None:
    """A forked process lacks the threads that held them."""
    for model in _models:
        model._lock = threading.RLock()


os.register_at_fork(after_in_child=_renew_locks)


def load(
    source: str | os.PathLike[str],
    /,
    *,
    engine: str = "auto",
    threads: int | None = None,
    progress: bool = True,
    fit: str | None = None,
    precision: str | None = None,
) -> Model:
    """Loads a model for inference. Use it in a `with` statement, or call `close`.

    Args:
        source: A `Run`, a run's folder, a checkpoint, an exported folder, or a name such as "facebook/dinov2-small".
        engine: "auto", "xla", "onednn" or "gorgonia".
        threads: The number of cores; by default all.
        progress: Shows metrix's messages and progress bars.
        fit: "crop" or "squeeze", in place of a pretrained model's own. It holds for all methods but `export`.
        precision: "f32", "tf32" or "bf16"; by default that of the index that was searched last, or else the model's.

    Raises:
        MetrixError: The model cannot be loaded.
    """
    return Model(source, engine, threads, progress, fit, precision)
