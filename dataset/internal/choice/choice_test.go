package choice

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/internal/storage/archive"
)

func FuzzHubConfigs(f *testing.F) {
	f.Add("---\nconfigs:\n- config_name: small\n  data_files:\n  - split: train\n    path: lowres/**\n---", "lowres/a/0.parquet")
	f.Fuzz(func(t *testing.T, readme, file string) {
		configs, _ := parseHubConfigs([]byte(readme))
		for _, c := range configs {
			require.LessOrEqual(t, len(c.listedShards([]Shard{{Path: file}})), 1)
		}
		splitIn(columns.Naming{}, file)
		PartitionsIn(file)
		NumbersOf([]string{file})
	})
}

func TestLeftoversAreNoShards(t *testing.T) {
	const commit = `{"add": {"path": "0.parquet"}}`
	const two = "a-00000-of-00002.parquet a-00001-of-00002.parquet"
	for _, c := range []struct{ shards, others, says string }{
		{"part-00000.parquet", "_temporary/0/part-00000.parquet _SUCCESS", "underscore"},
		{"_day=1/0.parquet", "", ""},
		{two, "a-00002-of-00003.parquet", "a-*-of-00003"},
		{two + " a.parquet", "", "may have other rows"},
		{"a-00000-of-00002.parquet a.parquet", "", "is missing"},
		{"000.tar 001.tar 002.tar.gz", "000.tar.gz 001.tgz", "left out: 000.tar.gz, 001.tgz"},
		{"000.tar 001.tar", "_tmp/000.tar", "underscore"},
		{"_other.tar boots.tar", "", ""},
		{two, "index.parquet old.zip", "old.zip"},
		{two, "out/part-00000-of-00001-0123456789abcdef.parquet", ""},
		{"000.tar 001.tar old.tar test.tar", "000.parquet", "old.tar"},
		{"test/data.tar train/000.tar train/001.tar train/old.tar", "", "old.tar"},
		{"099.tar 100.tar", "099.tgz 100.tgz code.zip", "without images are left out: code.zip"},
		{"boeing-737.tar boeing-747.tar cessna.tar", "", ""},
		{"0.parquet", "_delta_log/00000000000000000000.json", ""},
		{"", "a/1.jpg old.tar", ""},
		{"", two + " a-00000-of-00001.parquet", "several series"},
		{"", "a-00000-of-00001-3f.parquet a-00000-of-00001-9c.parquet", "several series"},
		{"", "0.parquet _delta_log/00000000000000000007.json", "scan_delta"},
		{"", "0.parquet 1.parquet _delta_log/00000000000000000000.json", "scan_delta"},
		{"", "t/data/0.parquet t/metadata/v2.metadata.json t/metadata/v10.metadata.json", `scan_iceberg("/data/t/metadata/v10.`},
		{"", "0.parquet .hoodie/hoodie.properties", "Hudi"},
	} {
		tree := listing.FS{Tree: archive.Remote("/data")}
		for name := range strings.FieldsSeq(c.shards + " " + c.others) {
			require.NoError(t, tree.Add(name, strings.NewReader(commit), int64(len(commit))))
		}
		files, err := Chooser{
			Tree: tree, Dir: "/data", IsIndexed: func() bool { return false },
			StoresImages: func(file string) (bool, error) { return !strings.Contains(file, "index"), nil },
		}.Choose()
		var names []string
		for _, s := range files.Shards {
			names = append(names, s.Path)
		}
		require.Equal(t, c.shards, strings.Join(names, " "), c)
		require.Contains(t, fmt.Sprint(err, files.Notes.Texts()), c.says, c)
	}
}

func TestOnlyAKeyThatMeansASplitGivesOne(t *testing.T) {
	for folder, want := range map[string]string{
		"product_set=Train%20Sets": "",
		"data_set=train":           "train",
		"stage=test/split=train":   "train",
	} {
		split, _ := splitIn(columns.Naming{}, folder+"/0.parquet")
		assert.Equal(t, want, split, folder)
	}
}
