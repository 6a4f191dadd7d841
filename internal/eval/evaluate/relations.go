package evaluate

import (
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/retrieval"
)

// RowsOf allocates rows for the embeddings of a split, with the label, the Relations and the episode of each image.
func RowsOf(split *dataset.Split, dim int) retrieval.Rows {
	n := len(split.Images)
	rows := retrieval.Rows{X: make([]float32, n*dim), Dim: dim, Labels: split.Labels()}
	RelationsOf(split).Give(&rows, 0, n)
	for _, im := range split.Images {
		if im.Episode > 0 {
			rows.Episodes = append(rows.Episodes, int32(im.Episode))
		}
	}
	return rows
}

// Relations say which images of a split do not find each other: those that one camera took of one class, a group of related images,
// identical files, and a query with its copy in the gallery. It is a retrieval.Rows of which only IDs and Groups are set.
type Relations retrieval.Rows

// RelationsOf returns the relations among the images of a split.
func RelationsOf(split *dataset.Split) *Relations {
	// A search hides a row that has the query's ID or the query's group. The ID stands for the camera where there is one, so Groups
	// is needed only if the images have groups too. CamerasAlone says that those groups hide nothing.
	grouped := dividesClasses(split)
	const withCameras, withoutCameras = true, false
	r := &Relations{IDs: idsOf(split, withCameras, grouped)}
	if grouped && !split.CamerasAlone && split.HasGroupsBesideCameras() {
		r.Groups = idsOf(split, withoutCameras, grouped)
	}
	return r
}

// Give sets the IDs and Groups of dst to those of the images [lo, hi).
func (r *Relations) Give(dst *retrieval.Rows, lo, hi int) {
	dst.IDs = r.IDs[lo:hi]
	if r.Groups != nil {
		dst.Groups = r.Groups[lo:hi]
	}
}

// Hides reports whether a query does not find an image.
func (r *Relations) Hides(query, image int) bool {
	rows := (*retrieval.Rows)(r)
	return retrieval.Excluded(rows, rows, int32(query), int32(image))
}

// cover reports whether every query that finds image also finds one of others. A query is hidden from the images with its ID and
// from those with its group. The caller builds others by adding only images that were not covered. So no two of them have both the
// same ID and the same group, at most two share an ID, and at most two share a group.
func (r *Relations) cover(others []int, image int) bool {
	var ofID, ofGroup int
	for _, other := range others {
		sameID := r.IDs[other] == r.IDs[image]
		sameGroup := r.Groups != nil && r.Groups[other] == r.Groups[image]
		switch {
		case sameID && (sameGroup || r.Groups == nil): // Exactly the same queries find both.
			return true
		case sameID:
			ofID++
		case sameGroup:
			ofGroup++
		}
	}
	// A query that finds image has another ID than it. So of two others with image's ID, only its group can hide one, and it finds the
	// second. The same holds for two with image's group. Lastly, a query's ID and its group hide at most two images each.
	const mostHidden = 4
	return ofID == 2 || ofGroup == 2 || len(others) == mostHidden+1
}

// idsOf returns an ID for each image. It identifies the image's class and camera if cameras count, or else its group if groups count,
// or else the image itself. The three kinds cannot collide: IDs of cameras are negative, those of single images are below the
// number of images, and those of groups are above it.
func idsOf(split *dataset.Split, cameras, groups bool) []int64 {
	n := len(split.Images)
	ids, queries := make([]int64, n), map[dataset.Image]int{}
	for i, im := range split.Images {
		first, repeatsQuery := queries[im]
		switch {
		case im.Camera > 0 && cameras:
			ids[i] = -(int64(im.Class)<<32 | int64(im.Camera))
		case im.Group > 0 && groups:
			ids[i] = int64(n + im.Group)
		case repeatsQuery: // An image that equals an earlier query gets that query's ID.
			ids[i] = int64(first)
		default:
			ids[i] = int64(i)
			if i < split.QueryImages {
				queries[im] = i
			}
		}
	}
	// Files with identical contents get one ID.
	joinIdentical(ids, split)
	return ids
}

// dividesClasses reports whether some class has images of two groups. Otherwise each class lies within one group, and hiding a
// query's group would leave it no match.
func dividesClasses(split *dataset.Split) bool {
	// first has 1 plus the group of each class's first image, and 0 for a class that has not occurred yet.
	first := make([]int, len(split.Classes))
	for _, im := range split.Images {
		if first[im.Class] != 0 && first[im.Class] != 1+im.Group {
			return true
		}
		first[im.Class] = 1 + im.Group
	}
	return false
}
