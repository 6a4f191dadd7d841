"""Writes dictionary.parquet, whose dictionary pages have more values than their row groups have rows. It needs pyarrow."""

from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq

images = pa.DictionaryArray.from_arrays([0, 1], [b"a", b"b", b"c", b"d"])
pq.write_table(pa.table({"image": images}), Path(__file__).with_suffix(".parquet"), row_group_size=1)
