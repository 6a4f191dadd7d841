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
// existing folder.
func storeKey(dir string) error {
	dir = filepath.Join(dir, "s3")
	if err := os.Mkdir(dir, 0o700); errors.Is(err, fs.ErrExist) {
		return nil // the key stays
	}
	key := rand.Text()
	config := "[default]\nregion = us-east-1\nendpoint_url = http://s3:7070\naws_access_key_id = metrix\naws_secret_access_key = " + key + "\n"
	var errs []error
	for name, text := range map[string]string{"AWS_ACCESS_KEY_ID": "metrix", "AWS_SECRET_ACCESS_KEY": key, "config": config} {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return errors.Join(errs...)
}
