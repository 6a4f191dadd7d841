package bucket

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/aws/smithy-go"
)

// The error of a Folder's method can match one of these errors, or fs.ErrNotExist.
var (
	ErrRefused = errors.New("the store wants other credentials or another bucket") // A retry is of no use.
	ErrAway    = errors.New("the store is away")                                   // The store may come back.
)

// sentence is an error with a one-line message, in place of the long messages of the SDK. It wraps the original error.
type sentence struct {
	text string
	kind error // ErrRefused, ErrAway or nil
	err  error
}

func (s *sentence) Error() string { return s.text }
func (s *sentence) Unwrap() []error {
	if s.kind == nil {
		return []error{s.err}
	}
	return []error{s.kind, s.err}
}

const credentialsAdvice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the service account of the pod a role that may use the bucket"

// expiredCredentials matches Amazon's error codes for session credentials that are no longer valid. BadRequest is the code of a response
// without a body.
var expiredCredentials = regexp.MustCompile(`^(ExpiredToken|InvalidToken|BadRequest\b)`)

// explain wraps an error in one sentence that says what could not be done with an object, and why.
func (f *Folder) explain(doing, name string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	reason, kind := diagnose(err)
	return &sentence{fmt.Sprintf("cannot %s %s: %s", doing, f.Address(name), reason), kind, err}
}

// diagnose says why a request has failed, with a remedy if one is known. kind is ErrRefused, ErrAway, or nil if the error is neither.
func diagnose(err error) (reason string, kind error) {
	var request *url.Error
	var timeout net.Error
	text := err.Error()
	storeMessage := "" // the store's own code and message, if it has answered
	if answer, ok := errors.AsType[smithy.APIError](err); ok {
		storeMessage = strings.TrimRight(answer.ErrorCode()+": "+answer.ErrorMessage(), ": ")
	}
	status := statusOf(err)
	requestFailed := errors.As(err, &request)
	// The first case that matches wins. Causes with a known remedy come first, since their errors match the general cases too:
	// a missing bucket is also a 404, and an untrusted certificate is also a failed request.
	switch {
	case strings.HasPrefix(storeMessage, "NoSuchBucket"):
		return "the bucket does not exist; create it, or correct its name", ErrRefused
	case status == http.StatusMovedPermanently, strings.HasPrefix(storeMessage, "AuthorizationHeaderMalformed"):
		return "the bucket is in another region (" + storeMessage + "); set AWS_REGION to that of the bucket", ErrRefused
	case status == http.StatusRequestEntityTooLarge:
		return "the store answers " + storeMessage + "; let it, and any proxy before it, accept requests of 16 MiB", ErrRefused
	case status == http.StatusForbidden, status == http.StatusUnauthorized,
		strings.Contains(storeMessage, "access key"), expiredCredentials.MatchString(storeMessage):
		return "the store refuses the credentials (" + storeMessage + "); " + credentialsAdvice, ErrRefused
	case untrusted(err) && requestFailed:
		return "the store's certificate is not accepted (" + request.Err.Error() + "); " +
			"if a private certificate authority has issued it, set AWS_CA_BUNDLE to that authority's PEM file", ErrRefused
	case errors.Is(err, fs.ErrNotExist):
		return "it does not exist", nil
	// These two cases recognise failures of the SDK before any request to the store, by their text.
	case strings.Contains(text, "get credentials"), strings.Contains(text, "refresh cached credentials"):
		return "there are no credentials; " + credentialsAdvice, ErrRefused
	case strings.Contains(text, "Invalid region"):
		return "the region of the bucket is not known; set AWS_REGION", ErrRefused
	case storeMessage == "" && errors.As(err, &timeout) && timeout.Timeout():
		return "the store does not answer", ErrAway
	case requestFailed:
		return "the store cannot be reached (" + request.Err.Error() + ")", ErrAway
	case storeMessage != "":
		if transient(status) || errors.Is(err, context.DeadlineExceeded) {
			return "the store answers " + storeMessage, ErrAway
		}
		return "the store answers " + storeMessage, nil
	}
	return text, nil
}

// statusOf is the HTTP status of a failed request, or 0 if there was no answer.
func statusOf(err error) int {
	var status interface{ HTTPStatusCode() int }
	if !errors.As(err, &status) {
		return 0
	}
	return status.HTTPStatusCode()
}

// untrusted reports whether a request failed because the store's certificate was not accepted, which a retry does not change.
func untrusted(err error) bool {
	var certificate *tls.CertificateVerificationError
	return errors.As(err, &certificate)
}

// transient reports whether an HTTP status is worth a retry. Amazon throttles with 503, and Google with 429.
func transient(status int) bool {
	return status >= 500 && status != http.StatusNotImplemented || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
}
