"""Runs the Python blocks of the pgvector guide, and compares its hits with metrix's. pgvector-check.sh calls it."""

import json
import math
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

QUERIES = 50
TOLERANCE = 1e-5  # of a similarity: the two sum in another order
LEAST_RECALL = 0.95


def main(guide: Path) -> None:
    load, search, approximate = re.findall(r"```python\n(.*?)```", guide.read_text(), re.DOTALL)
    images = sorted(str(path) for path in Path("photos").rglob("*") if path.suffix.lower() in (".jpg", ".png"))
    queries = images[:: len(images) // QUERIES]
    shutil.copy(queries[0], "shoe.jpg")
    command = ["metrix", "search", "runs/photos", "--index=photos.parquet", "--json", "--top=20", *queries]
    ours = [result["hits"] for result in json.loads(subprocess.check_output(command))["results"]]

    names: dict[str, Any] = {}
    exec(load.replace("photos.parquet", "file.parquet"), names)  # noqa: S102 (the guide is what is tested)
    everything = "SELECT path, label, embedding::text FROM photos ORDER BY path"
    of_file = names["db"].execute(everything).fetchall()
    names["db"].execute("DROP TABLE photos")
    exec(load + search, names)  # noqa: S102
    assert len(names["files"]) > 1, "the two tasks have not shared the index"
    assert names["db"].execute(everything).fetchall() == of_file
    print(f"{len(names['files'])} parts load the {len(of_file)} rows of one file")
    exact = [names["search"](query) for query in queries]
    for query, hits, rows in zip(queries, ours, exact, strict=True):
        by_path = {hit["path"]: hit for hit in hits}
        assert len(rows) == 10, query
        for hit, (path, label, similarity) in zip(hits, rows, strict=False):  # near ties may change places
            assert label == by_path[path]["label"], (query, path)
            assert math.isclose(similarity, by_path[path]["similarity"], abs_tol=TOLERANCE), (query, path)
            assert math.isclose(similarity, hit["similarity"], abs_tol=TOLERANCE), (query, path)
    print(f"exact search: the hits of {len(queries)} queries in {len(images)} images are those of metrix search")

    exec(approximate, names)  # noqa: S102
    names["db"].execute("SET enable_seqscan = off")  # the planner would scan so small a table
    found = [len(set(names["search"](query)) & set(rows)) for query, rows in zip(queries, exact, strict=True)]
    recall = sum(found) / (10 * len(queries))
    print(f"HNSW: recall {recall:.3f}")
    assert recall >= LEAST_RECALL

    client = names["client"]
    served = client.models.list().data[0]
    assert client.models.retrieve(served.id) == served
    names["model"] = "photos:" + "0" * 12
    try:
        names["search"](queries[0])
    except names["openai"].NotFoundError:
        print("a query for another model's index is refused")
    else:
        sys.exit("a query for another model's index was answered")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
