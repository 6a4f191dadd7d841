package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"sigs.k8s.io/yaml"
)

// write writes the files of a chart to NAME.tgz and NAME.oci.tar. The same files always give the same bytes.
func write(name string, files map[string][]byte) error {
	var packed, oci bytes.Buffer
	z := gzip.NewWriter(&packed)
	if err := errors.Join(archive(z, "metrix/", files), z.Close()); err != nil {
		return err
	}
	layout, err := imageLayout(files["Chart.yaml"], packed.Bytes())
	if err != nil {
		return err
	}
	if err := archive(&oci, "", layout); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(name+".tgz", packed.Bytes(), 0o644), os.WriteFile(name+".oci.tar", oci.Bytes(), 0o644))
}

// imageLayout returns the files of an OCI image layout with what helm push would leave in a registry.
func imageLayout(description, packed []byte) (map[string][]byte, error) {
	const manifestType = "application/vnd.oci.image.manifest.v1+json"
	config, err := yaml.YAMLToJSON(description)
	var chart struct{ Version string }
	if err = errors.Join(err, json.Unmarshal(config, &chart)); err != nil {
		return nil, err
	}
	files := map[string][]byte{"oci-layout": []byte(`{"imageLayoutVersion":"1.0.0"}`)}
	// blob adds a blob to the files, and returns the fields of its descriptor as JSON.
	blob := func(mediaType string, data []byte) string {
		sum := sha256.Sum256(data)
		files[fmt.Sprintf("blobs/sha256/%x", sum)] = data
		return fmt.Sprintf(`"mediaType":%q,"digest":"sha256:%x","size":%d`, mediaType, sum, len(data))
	}
	manifest := fmt.Appendf(nil, `{"schemaVersion":2,"mediaType":%q,"config":{%s},"layers":[{%s}]}`, manifestType,
		blob("application/vnd.cncf.helm.config.v1+json", config), blob("application/vnd.cncf.helm.chart.content.v1.tar+gzip", packed))
	files["index.json"] = fmt.Appendf(nil, `{"schemaVersion":2,"manifests":[{%s,"annotations":{"org.opencontainers.image.ref.name":%q}}]}`,
		blob(manifestType, manifest), chart.Version)
	return files, nil
}

// archive writes a tar archive in which the files lie in the given folder.
func archive(out io.Writer, folder string, files map[string][]byte) error {
	t := tar.NewWriter(out)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := t.WriteHeader(&tar.Header{Name: folder + name, Mode: 0o644, Size: int64(len(files[name]))}); err != nil {
			return err
		}
		if _, err := t.Write(files[name]); err != nil {
			return err
		}
	}
	return t.Close()
}
