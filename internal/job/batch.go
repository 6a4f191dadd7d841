package job

import (
	"fmt"
	"strconv"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

// mostShards is into how many shards a batch of features is cut: each has its own forward pass, which takes longer than its
// rows do, and no worker can have less.
const mostShards = 4

// fittingBatch are the settings that suit a training split.
func fittingBatch(r *recipe.Recipe, train *dataset.Split) (settings []string) {
	classes := min(len(train.Classes), r.Batch.Classes)
	if classes < 2 {
		return nil
	}
	if r.KeepsFeatures() {
		shards := min(classes, mostShards)
		classes -= classes % shards
		settings = append(settings, "batch.shards="+strconv.Itoa(shards))
	}
	if classes < r.Batch.Classes {
		settings = append(settings, "batch.classes="+strconv.Itoa(classes))
	}
	return settings
}

// smallerBatch are the settings with which batches have no more classes than there are, in shards about as large as before. What the
// recipe does not set is 0 here.
func smallerBatch(r *recipe.Recipe, train *dataset.Split) []string {
	b := r.Batch
	if len(train.Classes) >= b.Classes {
		return nil
	}
	most := b.Classes // of a shard
	switch {
	case b.Micro > 0:
		most = max(1, b.Micro/b.Images)
	case b.Shards > 0:
		most = max(1, b.Classes/b.Shards)
	}
	for classes := len(train.Classes); classes > 1; classes-- {
		if b.SuperClasses > 0 && classes%b.SuperClasses != 0 {
			continue
		}
		for part := min(most, classes); 2*part > min(most, classes); part-- {
			if classes%part != 0 {
				continue
			}
			settings := []string{fmt.Sprint("batch.classes=", classes)}
			switch {
			case b.Micro > 0:
				settings = append(settings, fmt.Sprint("batch.micro=", part*b.Images))
			case b.Shards > 0:
				settings = append(settings, fmt.Sprint("batch.shards=", classes/part))
			}
			return settings
		}
	}
	return nil
}

// repeatedImages says so where no class has as many images as a batch takes of one.
func repeatedImages(images int, train *dataset.Split) string {
	largest := 0
	for _, class := range train.ByClass() {
		largest = max(largest, len(class))
	}
	if images <= largest {
		return ""
	}
	return fmt.Sprintf("batch.images is %d, but no class has more than %d training images, so every batch contains some images more than once.", images, largest)
}
