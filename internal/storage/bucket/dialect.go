package bucket

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"path"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// A conditional write succeeds only if the object has an expected version. In S3 that is its ETag, or Absent for an object that
// must not exist. This file finds out how a store wants that condition to be sent; s3Store.writeIf uses the result.
//
// An upload is an object on its way to the store. s.write sends one with the given headers, in one request or in parts, and s.put
// always in one request. s.Look returns an object's metadata, with its version. statusOf returns the HTTP status of an error.

// dialect is the form in which a store accepts the condition of a conditional write, when that condition holds. Whether the store
// also refuses a condition that does not hold is another question; see HasConditionalWrites.
type dialect int

const (
	quotedETags  dialect = iota // The ETag is in quotes, as the standard says.
	bareETags                   // The ETag has no quotes, as Ceph 16 needs.
	noConditions                // No condition is sent. Ceph 16 with versioning refuses every If-Match.
)

// writeKind tells apart the conditional writes for which one store may have different dialects. creates says that the object must not
// exist yet, and inParts that the upload is a multipart one.
type writeKind struct{ creates, inParts bool }

// kind classifies an upload. u.priorVersion is the version that it expects, and u.inParts says that it is a multipart upload.
func (u *upload) kind() writeKind { return writeKind{u.priorVersion == Absent, u.inParts} }

// condition has the headers of a conditional write. The zero condition always holds.
type condition struct{ ifMatch, ifNoneMatch *string }

// condition returns the headers that require an object to have the given version.
func (d dialect) condition(version string) condition {
	switch {
	case d == noConditions:
		return condition{}
	case version == Absent:
		return condition{ifNoneMatch: aws.String("*")}
	case d == bareETags:
		version = strings.Trim(version, `"`)
	}
	return condition{ifMatch: &version}
}

// dialectOf returns the dialect that was last found for a kind of write, or else the standard one.
func (s *s3Store) dialectOf(kind writeKind) dialect {
	found, known := s.dialects.Load(kind)
	if !known {
		return quotedETags
	}
	return found.(dialect)
}

// keepDialect remembers the dialect of a write that has succeeded. maybeTransient says that the write has changed its dialect after
// an error that may have been only a passing fault. Such a dialect is kept only after several such writes in a row, which
// s.doubtfulWrites counts over all kinds. The standard dialect is kept at once.
func (s *s3Store) keepDialect(kind writeKind, d dialect, maybeTransient bool) {
	const convincingWrites = 3
	if maybeTransient && d != quotedETags {
		writes := s.doubtfulWrites.Add(1)
		if writes < convincingWrites {
			return
		}
	} else {
		s.doubtfulWrites.Store(0)
	}
	s.dialects.Store(kind, d)
}

// ProbePrefix begins the names of the objects that are written and deleted to test conditional writes.
const ProbePrefix = ".probe-"

// newProbe returns the upload of an object of one byte. It expects the version Absent until replaces is set.
func newProbe(name string, inParts bool) *upload {
	u := newUpload(name, strings.NewReader("?"), 1)
	u.inParts = inParts
	return u
}

// findDialect finds the dialect for a failed upload. It repeats that kind of write in the same folder, under a name that no other
// process writes. A failure on the object itself proves nothing, since other writers may have changed it and changed it back.
// The dialect means nothing if there is an error.
func (s *s3Store) findDialect(ctx context.Context, failed *upload) (dialect, error) {
	folder, _ := path.Split(failed.name)
	name := folder + ProbePrefix + rand.Text()
	defer s.Delete(ctx, name) //nolint:errcheck // a tiny, hidden object does no harm
	// probe is written with a condition. plain is written without one, to see whether the store accepts writes at all.
	probe := newProbe(name, failed.inParts)
	probe.conditional = true
	plain := newProbe(name+"-plain", failed.inParts)
	defer s.Delete(ctx, plain.name) //nolint:errcheck // a tiny, hidden object does no harm
	candidates := []dialect{quotedETags}
	// To test a replacement, the probe must exist first. Only then is an ETag sent, so only then can its quotes matter.
	if failed.priorVersion != Absent {
		if err := s.put(ctx, newProbe(name, false), condition{}); err != nil {
			return 0, err
		}
		object, err := s.Look(ctx, name)
		if err != nil {
			return 0, err
		}
		probe.priorVersion = object.Version
		candidates = append(candidates, bareETags)
	}
	// One refusal may be due to an outage that has just ended. So the conditions are blamed only if they fail both before and after a
	// plain write succeeds. Each round tries all candidates, and a plain write comes between two rounds. If all rounds fail, the
	// result is noConditions.
	const rounds = 3
	for round := range rounds {
		for _, d := range candidates {
			// The search goes on only if the store has refused a condition that holds. Success, or any other error, ends it.
			wronglyRefused, err := s.tryCondition(ctx, probe, d)
			if !wronglyRefused {
				return d, err
			}
		}
		if round == rounds-1 {
			break
		}
		if err := s.write(ctx, plain, condition{}); err != nil {
			return noConditions, err
		}
	}
	return noConditions, nil
}

// rejectsConditions reports whether the error of a conditional write says that the store does not support the condition's header.
func rejectsConditions(err error) bool {
	switch codeOf(err) {
	case "NotImplemented", "InvalidArgument", "InvalidRequest":
		return true
	}
	return statusOf(err) == http.StatusNotImplemented
}

// codeOf returns the store's error code, such as NoSuchKey, or "" if the error has none.
func codeOf(err error) string {
	var answer interface{ ErrorCode() string }
	if !errors.As(err, &answer) {
		return ""
	}
	return answer.ErrorCode()
}

// HasConditionalWrites reports whether the store is seen to accept both conditions of PutIf where they hold, and to refuse them where
// they do not. The two are that an object is absent, and that it has a given version. Many stores ignore them, and some refuse them all.
// Each call tests this anew with a probe, and any error makes the result false.
func (f *Folder) HasConditionalWrites(ctx context.Context) bool {
	s, isS3 := f.store.(*s3Store)
	if !isS3 {
		return false
	}
	name := f.prefix + ProbePrefix + rand.Text()
	defer s.Delete(ctx, name) //nolint:errcheck // a tiny, hidden object does no harm
	// enforces writes the probe twice: a write that expects rightVersion must succeed, and then one that expects wrongVersion
	// must fail with status 412.
	enforces := func(rightVersion, wrongVersion string) bool {
		probe := newProbe(name, false)
		if s.writeIf(ctx, probe, rightVersion) != nil {
			return false
		}
		// The second write bypasses writeIf, so that the store's own answer is seen.
		failing := s.dialectOf(probe.kind()).condition(wrongVersion)
		return statusOf(s.put(ctx, probe, failing)) == http.StatusPreconditionFailed
	}
	// The condition Absent holds for the first write, which creates the probe, and so not for the second. If-Match is tested next,
	// with the probe's real ETag and then a made-up one.
	if !enforces(Absent, Absent) {
		return false
	}
	object, err := s.Look(ctx, name)
	return err == nil && enforces(object.Version, `"0123456789abcdef0123456789abcdef"`)
}
