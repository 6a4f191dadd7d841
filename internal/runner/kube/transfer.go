package kube

import (
	"context"
	"errors"
	"io"
	"math"

	"github.com/metrixml/metrix/internal/message/progress"
)

var (
	errIncomplete   = errors.New("a part has not arrived, or has a wrong checksum")
	errOtherVersion = errors.New("the image has another version of metrix; give --image one of this version")
)

// entries lists a folder on a volume; a missing folder counts as empty. It also checks that the pod has the same copyProtocol.
func (t *Temporary) entries(ctx context.Context, folder string) (map[string]Entry, error) {
	a, err := t.Ask(ctx, Question{List: folder})
	if err == nil && a.Protocol != copyProtocol {
		return nil, errOtherVersion
	}
	return a.Entries, err
}

// put copies a tree to a folder on a volume, which appears when it is complete. It continues what an earlier command has begun.
func (t *Temporary) put(ctx context.Context, source tree, to string) error {
	files, err := source.list()
	if err != nil {
		return err
	}
	fewest := remainder(math.MaxInt64)
	// Each attempt is one round: the pod says which pieces of the files it lacks, and then gets them. persist repeats the rounds.
	return t.withRetries(ctx, func() (bool, error) {
		a, err := t.askOnce(ctx, Question{Put: to, Files: files}, nil)
		if err != nil || len(a.Lacking) == 0 {
			return false, err
		}
		pieces := a.Lacking
		advanced := fewest.lower(pieces)
		copied := t.meter(ctx, "MiB copied to the cluster", files, pieces)
		a, err = t.askOnce(ctx, Question{Put: to, Files: files, Pieces: pieces}, func(w io.Writer) error {
			return send(io.MultiWriter(w, copied), source.root, pieces)
		})
		if err == nil && len(a.Lacking) > 0 {
			err = errIncomplete
		}
		return advanced, err
	})
}

// get copies the folder from, on a volume, to the local folder to. It keeps what has already arrived there.
func (t *Temporary) get(ctx context.Context, from, to string) error {
	fewest := remainder(math.MaxInt64)
	return t.withRetries(ctx, func() (bool, error) {
		a, err := t.askOnce(ctx, Question{Describe: from}, nil) // asked in every round, since the run may still be training
		if err != nil {
			return false, err
		}
		pieces, err := lacking(to, a.Files)
		if err != nil {
			return false, permanentError{err}
		}
		if len(pieces) == 0 {
			return false, nil
		}
		advanced := fewest.lower(pieces)
		copied := t.meter(ctx, "MiB fetched", a.Files, pieces)
		err = t.exchange(ctx, Question{Get: from, Pieces: pieces}, nil, func(r io.Reader) error {
			return receive(to, pieces, io.TeeReader(r, copied))
		})
		if err != nil {
			return advanced, err
		}
		pieces, err = lacking(to, a.Files)
		if err != nil {
			return false, permanentError{err}
		}
		if len(pieces) > 0 {
			return advanced, errIncomplete
		}
		return advanced, nil
	})
}

// remainder is the fewest bytes that a copy has lacked so far. A round counts as progress only if it lowers that, which bounds the rounds.
type remainder int64

// lower reports whether fewer bytes are lacking than ever before.
func (r *remainder) lower(lacking []Piece) bool {
	before := *r
	*r = min(before, remainder(bytesOf(lacking)))
	return *r < before
}

// meter returns a writer that shows the progress of a round as the lacking pieces are written to it.
func (t *Temporary) meter(ctx context.Context, what string, files []File, lacking []Piece) io.Writer {
	var total int64
	for _, f := range files {
		total += f.Bytes
	}
	rest := bytesOf(lacking)
	if total-rest >= 1<<20 {
		t.job.Events.Infof("Continuing the copy, of which %d of %d MiB have arrived.", (total-rest)>>20, total>>20)
	}
	return progress.Mebibytes(progress.Begin(ctx, what, int(rest>>20)))
}
