package corpus

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
)

// expand repeats a line for each of its choices, which are numbered from n.
func expand(line string, n int) (all []string) {
	before, rest, found := strings.Cut(line, "<")
	if !found {
		return []string{line}
	}
	choices, after, _ := strings.Cut(rest, ">")
	for choice := range strings.SplitSeq(choices, ",") {
		all = append(all, expand(strings.ReplaceAll(before+choice+after, fmt.Sprint("$", n), choice), n+1)...)
	}
	return all
}

func imageOf(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return append([]byte("P6 2 2 255\n"), sum[:12]...)
}

var inArchive = regexp.MustCompile(`^(.*\.(?:tar|zip))/(.*)$`)

// write makes the files of some lines in a new folder.
func write(t *testing.T, lines ...string) string {
	contents := map[string][]byte{}
	for _, line := range lines {
		for _, one := range expand(line, 1) {
			name, text, isText := strings.Cut(one, ": ")
			if isText {
				contents[name] = append(contents[name], text+"\n"...)
			} else {
				contents[name] = imageOf(name)
			}
		}
	}
	files, archives := fstest.MapFS{}, map[string]fstest.MapFS{}
	for name, data := range contents {
		if path.Ext(name) == ".parquet" {
			data = parquetOf(t, name, data)
		}
		found := inArchive.FindStringSubmatch(name)
		if found == nil {
			files[name] = &fstest.MapFile{Data: data}
			continue
		}
		if archives[found[1]] == nil {
			archives[found[1]] = fstest.MapFS{}
		}
		archives[found[1]][found[2]] = &fstest.MapFile{Data: data}
	}
	for name, members := range archives {
		var file bytes.Buffer
		if path.Ext(name) == ".zip" {
			w := zip.NewWriter(&file)
			require.NoError(t, errors.Join(w.AddFS(members), w.Close()))
		} else {
			w := tar.NewWriter(&file)
			require.NoError(t, errors.Join(w.AddFS(members), w.Close()))
		}
		files[name] = &fstest.MapFile{Data: file.Bytes()}
	}
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, files))
	return dir
}

// parquetOf converts lines of JSON, of which the first gives the types.
func parquetOf(t *testing.T, name string, lines []byte) []byte {
	var first map[string]any
	require.NoError(t, json.NewDecoder(bytes.NewReader(lines)).Decode(&first))
	first["image"] = []byte{}
	var file bytes.Buffer
	w, kind := parquet.NewWriter(&file), typeOf(first)
	for line := range bytes.Lines(lines) {
		row := reflect.New(kind)
		require.NoError(t, json.Unmarshal(line, row.Interface()))
		row.Elem().FieldByName("Ximage").SetBytes(imageOf(name + string(line)))
		require.NoError(t, w.Write(row.Interface()))
	}
	require.NoError(t, w.Close())
	return file.Bytes()
}

func typeOf(value any) reflect.Type {
	switch value := value.(type) {
	case []any:
		return reflect.SliceOf(typeOf(value[0]))
	case map[string]any:
		var fields []reflect.StructField
		for _, key := range slices.Sorted(maps.Keys(value)) {
			column := key
			if _, isList := value[key].([]any); isList {
				column += ",list"
			}
			fields = append(fields, reflect.StructField{Name: "X" + key, Type: typeOf(value[key]), Tag: reflect.StructTag(fmt.Sprintf("json:%q parquet:%q", key, column))})
		}
		return reflect.StructOf(fields)
	}
	return reflect.TypeOf(value)
}
