package earlier

import (
	"crypto/sha256"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
)

// PlansOfShards returns the plan hashes under which releases before 0.5.0 wrote the parts of an index of a sharded dataset.
// plain is the hash of the index's model, data and reading. A plan hash identifies the work to which unfinished parts belong, so
// it must match for them to be continued. Those releases used plain itself, or hashed it with the salt 9; today's salt is 10.
func PlansOfShards(plain string) []string {
	return []string{fmt.Sprintf("%.16x", sha256.Sum256(fmt.Append(nil, plain, 9))), plain}
}

// HasFolderLabels reports whether the labels of an index are the folders directly below its root, or below its split folders.
// It is for an index that does not record its reading. The first two releases labelled images that way, even where today's
// reader detects another layout. The three slices have one element for each image. At least one image must have a label.
func HasFolderLabels(paths, labels, splits []string) bool {
	for i, file := range paths {
		below, inSplit := strings.CutPrefix(file, splits[i]+"/")
		folder, _, inFolder := strings.Cut(below, "/")
		if !inSplit && splits[i] != "" || inFolder && labels[i] != folder || !inFolder && labels[i] != "" {
			return false
		}
	}
	return slices.ContainsFunc(labels, func(label string) bool { return label != "" })
}

// KeepLabels gives the images of a folder "unlabelled" the label that they have in a stored index, in which that folder is a class.
// set has all images of the index's folder.
func KeepLabels(set *dataset.Set, stored []string) {
	classes := map[string]bool{}
	for _, label := range stored {
		folder, _, _ := strings.Cut(label, "/")
		if strings.EqualFold(folder, "unlabelled") || strings.EqualFold(folder, "unlabeled") {
			classes[label] = true
		}
	}
	if len(classes) == 0 {
		return
	}
	// Rest has the images of neither split, or is nil. Only an image without a label, whose class is named "", gets the old one.
	for _, part := range []*dataset.Split{set.Test, set.Rest} {
		for i := 0; part != nil && i < len(part.Images); i++ {
			file, _ := filepath.Rel(set.Root, part.File(i)) // A file outside the root has no such class.
			label := classAbove(filepath.ToSlash(file), classes)
			if label == "" || part.Classes[part.Images[i].Class] != "" {
				continue
			}
			if !slices.Contains(part.Classes, label) {
				part.Classes = append(part.Classes, label)
			}
			part.Images[i].Class = slices.Index(part.Classes, label)
		}
	}
}

// classAbove returns the class that is named like a folder above a file, or like the end of the path of the file's folder.
// It returns "" if there is no such class.
func classAbove(file string, classes map[string]bool) string {
	folders := strings.Split(path.Dir(file), "/")
	for k, folder := range folders {
		if nested := path.Join(folders[k:]...); classes[nested] {
			return nested
		}
		if classes[folder] {
			return folder
		}
	}
	return ""
}
