package serve

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
)

// The limits of one request.
const (
	MaxBody      = 64 << 20 // bytes of the body
	maxImages    = 256
	maxTop       = 1000
	maxValues    = 10_000   // classes and filters together
	maxTextBytes = 64 << 10 // bytes of a parameter's name or value
)

var errLongText = fmt.Errorf("a parameter has a name or a value of more than %d KiB; send images as files or as input", maxTextBytes>>10)

// badRequest is an error that the client must correct.
type badRequest struct{ error }

func (b badRequest) Unwrap() error { return b.error }

// notFound says that the server does not have what a request names.
type notFound struct{ error }

// readQuestion parses a request, given the parameters that its route accepts. Parameters are in the URL, and in the body of a POST.
// The body is a form, a JSON object or an image; no image begins with a brace.
func readQuestion(r *http.Request, routeParameters []string) (*question, error) {
	q := &question{Query: Query{Top: DefaultTop}, routeParameters: routeParameters, singleValues: map[string]string{}}
	err := q.readAddress(r.URL.RawQuery)
	if err == nil && r.Method == http.MethodPost {
		err = q.readBody(r)
	}
	if err != nil {
		return nil, badRequest{err}
	}
	return q, nil
}

func (q *question) readAddress(query string) error {
	values, err := url.ParseQuery(query)
	if err != nil {
		return fmt.Errorf("the parameters in the address cannot be read (%w); percent-encode their values", err)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := q.set(name, values[name]...); err != nil {
			return err
		}
	}
	return nil
}

func (q *question) readBody(r *http.Request) error {
	form, err := r.MultipartReader()
	if err == nil {
		err = q.readForm(form)
	} else {
		err = q.readPlain(r.Body)
	}
	if err == nil && len(q.input) == 0 {
		return fmt.Errorf("the request has 0 images; it must have 1 to %d", maxImages)
	}
	return err
}

// readPlain reads a JSON object or an image.
func (q *question) readPlain(from io.Reader) error {
	body, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	if object := bytes.TrimSpace(body); bytes.HasPrefix(object, []byte("{")) {
		return q.readJSON(object)
	}
	return q.addImage(body)
}

func (q *question) addImage(encoded []byte) error {
	if len(q.input) == maxImages {
		return fmt.Errorf("the request has more than %d images; it must have 1 to %[1]d", maxImages)
	}
	q.input = append(q.input, encoded)
	return nil
}

// readForm takes the files of a form as images.
func (q *question) readForm(form *multipart.Reader) error {
	for {
		part, err := form.NextPart()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		data, err := io.ReadAll(part)
		if err != nil {
			return err
		}
		if part.FileName() != "" {
			err = q.addImage(data)
		} else {
			err = q.set(part.FormName(), string(data))
		}
		if err != nil {
			return err
		}
	}
}
