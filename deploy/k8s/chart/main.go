// Command chart writes the Helm chart of the control plane and the search service: NAME.tgz for Helm, and NAME.oci.tar for
// registries. The chart holds the objects that the kustomizations of deploy/k8s render. Its templates modify those objects, and add
// metrix serve. scripts/kube-chart.sh calls this command.
package main

import (
	"bytes"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

//go:embed Chart.yaml values.yaml values.schema.json templates
var sources embed.FS

// kustomizations are the folders of deploy/k8s whose objects the chart holds.
var kustomizations = []string{"base", "overlays/small", "s3", "monitoring"}

func main() {
	if len(os.Args) != 5 {
		fmt.Fprintln(os.Stderr, "usage: chart VERSION IMAGE FOLDER NAME, where IMAGE is the coordinator's and FOLDER is deploy/k8s")
		os.Exit(64)
	}
	version, image, folder, name := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	files, err := chart(version, image, folder)
	if err == nil {
		err = write(name, files)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "chart:", err)
		os.Exit(1)
	}
}

// chart returns the files of the chart, with image as the coordinator's default image.
func chart(version, image, folder string) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, k := range kustomizations {
		objects, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), filepath.Join(folder, k))
		if err != nil {
			return nil, err
		}
		files["manifests/"+path.Base(k)+".yaml"], err = objects.AsYaml()
		if err != nil {
			return nil, err
		}
	}
	err := fs.WalkDir(sources, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files[name], err = sources.ReadFile(name)
		}
		return err
	})
	files["Chart.yaml"] = bytes.Replace(files["Chart.yaml"], []byte("version: 0.0.0"), []byte("version: "+version), 1)
	files["values.yaml"] = bytes.Replace(files["values.yaml"], []byte("metrix-coordinator:dev"), []byte(image), 1)
	return files, err
}
