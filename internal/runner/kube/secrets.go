package kube

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// Secrets returns the list of Secrets that pods mount, to be written as JSON. They hold the certificates in dir and, if key is set, an
// access key for the cluster's object store.
func Secrets(dir, namespace string, key bool) (any, error) {
	names := map[string]string{"nats": "nats-tls", "coordinator": "coordinator-tls", "worker": "worker-tls"} // the Secret's name for each folder
	if key {
		names["s3"] = "s3"
		if err := storeKey(dir); err != nil {
			return nil, err
		}
	}
	type object map[string]any
	var secrets []object
	for _, folder := range slices.Sorted(maps.Keys(names)) {
		files, err := filepath.Glob(filepath.Join(dir, folder, "*"))
		if err != nil {
			return nil, err
		}
		data := map[string][]byte{}
		for _, file := range files {
			data[filepath.Base(file)], err = os.ReadFile(file)
			if err != nil {
				return nil, err
			}
		}
		kind := "Opaque"
		if data["tls.crt"] != nil {
			kind = "kubernetes.io/tls"
		}
		secrets = append(secrets, object{
			"apiVersion": "v1", "kind": "Secret", "type": kind, "data": data,
			"metadata": object{"name": names[folder], "namespace": namespace},
		})
	}
	return object{"apiVersion": "v1", "kind": "List", "items": secrets}, nil
}

// storeKey creates the folder dir/s3 with a new access key, which the cluster's object store and the workers share. It keeps an
// existing folder, so a new one appears whole or not at all.
func storeKey(dir string) error {
	folder := filepath.Join(dir, "s3")
	if _, err := os.Lstat(folder); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	unfinished, err := os.MkdirTemp(dir, ".new-*.tmp") // Only its owner can read the folder.
	if err != nil {
		return err
	}
	defer os.RemoveAll(unfinished)
	key := rand.Text()
	config := "[default]\nregion = us-east-1\nendpoint_url = http://s3:7070\naws_access_key_id = metrix\naws_secret_access_key = " + key + "\n"
	for name, text := range map[string]string{"AWS_ACCESS_KEY_ID": "metrix", "AWS_SECRET_ACCESS_KEY": key, "config": config} {
		if err := os.WriteFile(filepath.Join(unfinished, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return os.Rename(unfinished, folder)
}
