"""Saves an index again in the ways that users do, for TestAnIndexThatWasSavedAgainIsRead.

    go test -run TestAnIndexThatWasSavedAgainIsRead -originals /tmp/originals && python testdata/resave.py /tmp/originals testdata/resaved

Every file keeps the first and the last row. The recorded ones are of NumPy 2 and pyarrow.
"""

import json
import sys
from pathlib import Path

import numpy
import pyarrow
import pyarrow.parquet

source, out = Path(sys.argv[1]), Path(sys.argv[2])
kept = [0, 2]

with open(source / "v.npy", "rb") as f:
    vectors = numpy.load(f)[kept]
    about = json.loads(numpy.load(f).tobytes())
for lists in about, about["columns"]:
    for name, values in lists.items():
        if isinstance(values, list):
            lists[name] = [values[i] for i in kept]
text = json.dumps(about, ensure_ascii=False)
for name, arrays in {
    "plain": (vectors, numpy.frombuffer(text.encode(), numpy.uint8)),
    "float64-bytes": (vectors.astype(numpy.float64), numpy.array(text.encode())),
    "fortran-string": (numpy.asfortranarray(vectors, numpy.float16), numpy.array(text)),
}.items():
    with open(out / f"{name}.npy", "wb") as f:
        for array in arrays:
            numpy.lib.format.write_array(f, array, version=(1, 0) if name == "plain" else (2, 0))

table = pyarrow.parquet.read_table(source / "v.parquet").take(kept)
pyarrow.parquet.write_table(table, out / "plain.parquet")
halves = table.set_column(3, "embedding", table["embedding"].cast(pyarrow.list_(pyarrow.float16(), 2)))
pyarrow.parquet.write_table(halves, out / "float16-zstd.parquet", compression="zstd", row_group_size=1)
frame = table.to_pandas()
frame["embedding"] = [row.tolist() for row in frame["embedding"]]
frame["label"] = [label or None for label in frame["label"]]
frame.index = [7, 3]
again = pyarrow.Table.from_pandas(frame[frame.columns[::-1]]).replace_schema_metadata(table.schema.metadata)
pyarrow.parquet.write_table(again, out / "pandas.parquet", use_compliant_nested_type=False)
