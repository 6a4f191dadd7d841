package packfile

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/internal/storage/record"
)

func FuzzPart(f *testing.F) {
	f.Add([]byte("\x00\x02\x02\x0a1.ppm\x02x\x00\x00"))
	f.Add([]byte("\x00\x02\x02\x00\x02x\x00\x02\x02\x02i\x00\x02\x0alabel\x00\x00\x02\x0alabel\x02\x02a\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var part bytes.Buffer
		w := record.NewWriter(&part)
		w.Fixed(data)
		require.NoError(t, w.Close())
		part.Write(make([]byte, 8))
		s, err := sectionsOf(bytes.NewReader(part.Bytes()), int64(part.Len()))
		require.NoError(t, err)
		x, err := decodePart(s)
		if err != nil {
			return
		}
		for _, name := range []string{"0.tar", "0.parquet"} {
			run, err := newRun(layouts.Reader{KeepsCells: true}, nil, "/data", name, x)
			if err == nil {
				require.NoError(t, run.encodeRows(io.Discard))
			}
		}
	})
}

func FuzzRun(f *testing.F) {
	f.Add([]byte("\x02p"+strings.Repeat("\x00", 54)), `{"Shard": {"Rows": 1}}`)
	f.Fuzz(func(t *testing.T, data []byte, about string) {
		_, _ = sectionsOf(bytes.NewReader(data), int64(len(data))) // It must not panic.
		section := func(content []byte) *io.SectionReader {
			var b bytes.Buffer
			w := record.NewLightWriter(&b)
			w.Fixed(content)
			require.NoError(t, w.Close())
			return io.NewSectionReader(bytes.NewReader(b.Bytes()), 0, int64(b.Len()))
		}
		run, s := &sortedRun{}, sections{rows: section(data), about: section(record.AppendText(nil, about))}
		if run.decodeAbout(s) != nil || run.decodeRows(s) != nil {
			return
		}
		runs := &Merging{Plan: &layouts.Plan{Survey: &layouts.Survey{}}, runs: make([]shardRun, 1)}
		lines := Lines{Merging: runs, Folder: ".", currentRun: run}
		_ = lines.Read(t.Context(), 0, len(run.sorted), func(Line) {}) // It must not panic.
		m := newMerger(runs, Header{})
		defer m.close()
		m.add(run, 0)
		require.NoError(t, m.err())
	})
}
