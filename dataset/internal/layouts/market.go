package layouts

import (
	"fmt"
	"path/filepath"

	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// The layout of Market-1501, and of other sets for person re-identification: three folders of images whose names begin with
// identity and camera, such as 0002_c1s1_000451_03.jpg.
const (
	MarketFolder  = "Market-1501-v15.09.15"
	MarketTrain   = "bounding_box_train"
	MarketQuery   = "query"
	MarketGallery = "bounding_box_test"
)

func (r Reader) hasMarket(dir string) bool {
	return r.IsFolder(filepath.Join(dir, MarketTrain)) && r.IsFolder(filepath.Join(dir, MarketGallery))
}

// listMarket leaves junk images out. Distractors, of the identity 0000, are a class of the gallery that no query has.
func (r Reader) listMarket(d *Survey) error {
	root := d.Root
	labels := &labeller{layout: Names, pattern: identityAndCamera}
	for _, folder := range [][2]string{{MarketTrain, rows.PartTrain}, {MarketQuery, rows.PartQuery}, {MarketGallery, rows.PartGallery}} {
		some, _, err := d.listLabelled(r, labels, root, folder[0])
		if err == nil && len(some) == 0 {
			err = errprefix.Dataset.Errorf("%s holds no image with a name like 0002_c1s1_000451_03.jpg", filepath.Join(root, folder[0]))
		}
		if err != nil {
			return fmt.Errorf("%w; unpack the whole archive", err)
		}
		d.add(folder[1], ".", some)
	}
	return nil
}
