package audit

import (
	"context"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usererror"
)

// Report is what metrix audit finds. Its findings name an image by its row in the index.
type Report struct {
	Data     string    `json:"data"`
	Images   int       `json:"images"`
	Suspects []Suspect `json:"suspects"`
	Pairs    []Pair    `json:"pairs"`
	Copies   []Copy    `json:"copies"`
	// Counts counts all findings, while the lists above have only the worst ones.
	Counts Counts `json:"counts"`

	// unlisted has the suspects that shorten has cut from Suspects. The table of the dataset still marks them.
	unlisted []Suspect
}

// Counts are the numbers of findings.
type Counts struct {
	Suspects int `json:"suspects"`
	Sure     int `json:"sure"` // suspects whose labels are wrong beyond doubt
	Pairs    int `json:"pairs"`
	Copies   int `json:"copies"`
}

// evidence is how many similar images of each class are shown.
const evidence = 3

// Examine counts the findings of each kind, and lists up to worst of each, the worst first. With together, an image is compared
// with all classes; otherwise training images are compared only with training classes, and other images with the other classes.
func Examine(ctx context.Context, index *vectors.Set, images *serve.Images, together bool, worst, threads int) (*Report, error) {
	a, err := New(index, together, threads)
	if err != nil {
		return nil, usererror.Mark(err)
	}
	r := &Report{Data: index.Data, Images: index.Len()}
	if r.Suspects, err = a.Suspects(ctx, worst, evidence); err != nil {
		return nil, err
	}
	if r.Pairs, err = a.Pairs(ctx, worst, evidence); err != nil {
		return nil, err
	}
	if r.Copies, err = a.Copies(ctx, images.Image); err != nil {
		return nil, err
	}
	r.shorten(worst)
	return r, nil
}

// shorten counts the findings, and then cuts each list to the given length.
func (r *Report) shorten(length int) {
	r.Counts = Counts{Suspects: len(r.Suspects), Pairs: len(r.Pairs), Copies: len(r.Copies)}
	for _, s := range r.Suspects {
		if s.Sure {
			r.Counts.Sure++
		}
	}
	listed := min(length, len(r.Suspects))
	r.Suspects, r.unlisted = r.Suspects[:listed], r.Suspects[listed:]
	r.Pairs = r.Pairs[:min(length, len(r.Pairs))]
	r.Copies = r.Copies[:min(length, len(r.Copies))]
}
