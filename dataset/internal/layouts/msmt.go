package layouts

import (
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// The layout of MSMT17: four lists with lines "path identity", whose paths begin at a folder of training or of test images. Both folders
// number their people from 0, so a class is named after its side, as in train/0000 and test/0000.

// msmtName finds the camera in the name of a file, such as 0000_000_01_0303morning_0015_0.jpg.
var msmtName = regexp.MustCompile(`^\d+_\d+_(?P<camera>\d+)_`)

func msmtParts() []string {
	return []string{rows.PartTrain, rows.PartVal, rows.PartQuery, rows.PartGallery}
}

func msmtList(part string) string { return "list_" + part + ".txt" }

// msmtFolder returns the folder of the side train or test, or "". The second edition, whose faces are blurred, has other names.
func (r Reader) msmtFolder(root, side string) string {
	for _, name := range []string{side, "mask_" + side + "_v2"} {
		if r.IsFolder(filepath.Join(root, name)) {
			return name
		}
	}
	return ""
}

func (r Reader) hasMSMT(dir string) bool {
	lacks := func(part string) bool { return !r.IsFile(filepath.Join(dir, msmtList(part))) }
	return !r.Verbatim && !slices.ContainsFunc(msmtParts(), lacks) && r.msmtFolder(dir, rows.PartTrain) != "" && r.msmtFolder(dir, rows.PartTest) != ""
}

func (r Reader) listMSMT(d *Survey) error {
	var cameras rows.Numbering
	isListed := map[string]bool{}
	for _, part := range msmtParts() {
		side := rows.PartTrain
		if part == rows.PartQuery || part == rows.PartGallery {
			side = rows.PartTest
		}
		folder, file := r.msmtFolder(d.Root, side), filepath.Join(d.Root, msmtList(part))
		var items []rows.Row
		err := r.readLinesOf(file, func(text string) error {
			it, camera, err := parseMSMT(text, side)
			if err != nil {
				return err
			}
			if isListed[side+"/"+it.Path] {
				return fmt.Errorf("image %q is a duplicate; an image has one line in one list", phrase.Clip(it.Path))
			}
			isListed[side+"/"+it.Path] = true
			it.Camera = cameras.Of(camera)
			items = append(items, it)
			return nil
		})
		if err != nil {
			return err
		}
		if len(items) == 0 && part != rows.PartVal {
			return errprefix.Dataset.Errorf("%s lists no image; unpack the whole archive again", file)
		}
		d.add(part, folder, items)
	}
	return nil
}

// parseMSMT reads a line of a list of one side. The camera is empty if the name of the file has none.
func parseMSMT(text, side string) (it rows.Row, camera string, err error) {
	words := strings.Fields(text)
	if len(words) != 2 {
		return it, "", fmt.Errorf(`the line has %d words; it must be "path identity"`, len(words))
	}
	identity, _, err := cutNumber(words[1], "identity", 0)
	if err != nil {
		return it, "", err
	}
	if found := msmtName.FindStringSubmatch(path.Base(words[0])); found != nil {
		camera = found[1]
	}
	return rows.Row{Path: words[0], Class: rows.Class{Name: fmt.Sprintf("%s/%04d", side, identity)}}, camera, rows.CheckPath(words[0])
}
