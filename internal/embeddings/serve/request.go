package serve

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"mime/multipart"
	"net/http"
	"strconv"
	"strings"
)

// What one request may ask for.
const (
	MaxBody     = 64 << 20 // bytes
	maxPictures = 256
	maxTop      = 1000
)

// badRequest is an error that the client must mend.
type badRequest struct{ error }

func (b badRequest) Unwrap() error { return b.error }

// inputs are the pictures of a request: a string or a list of strings, each a data URL or base64.
type inputs [][]byte

// UnmarshalJSON implements json.Unmarshaler.
func (in *inputs) UnmarshalJSON(data []byte) error {
	var list []string
	if err := json.Unmarshal(data, &list); err != nil {
		list = make([]string, 1)
		if err := json.Unmarshal(data, &list[0]); err != nil {
			return errors.New("input must be an image in base64 or a list of them")
		}
	}
	for i, text := range list {
		if strings.HasPrefix(text, "http:") || strings.HasPrefix(text, "https:") {
			return fmt.Errorf("input %d is a URL, which this server does not fetch: send the image itself in base64", i)
		}
		if strings.HasPrefix(text, "data:") {
			_, text, _ = strings.Cut(text, ",")
		}
		picture, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return fmt.Errorf("input %d is not an image in base64: %w", i, err)
		}
		*in = append(*in, picture)
	}
	return nil
}

// question is what a request asks for.
type question struct {
	Input      inputs   `json:"input"`
	Format     string   `json:"encoding_format"` // float or base64
	Dimensions int      `json:"dimensions"`      // of the vectors; 0: as many as they have
	Top        int      `json:"top"`
	Class      string   `json:"class"`     // of the images to search in; "": all
	Threshold  *float64 `json:"threshold"` // in place of the model's
}

// readQuestion reads a form, a JSON object or a picture: none begins with a brace. The address may say more.
func (s *Server) readQuestion(r *http.Request) (q question, err error) {
	if form, formErr := r.MultipartReader(); formErr == nil {
		err = q.readForm(form)
	} else {
		var body []byte
		body, err = io.ReadAll(r.Body)
		if err == nil && bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) {
			err = json.Unmarshal(body, &q)
		} else {
			q.Input = inputs{body}
		}
	}
	for name, values := range r.URL.Query() {
		if err == nil {
			err = q.set(name, values[0])
		}
	}
	switch {
	case err != nil:
	case len(q.Input) == 0 || len(q.Input) > maxPictures:
		err = fmt.Errorf("the request has %d images; it must have 1 to %d", len(q.Input), maxPictures)
	default:
		err = q.check(s.encoder.Dim)
	}
	if err != nil {
		err = badRequest{err}
	}
	return q, err
}

// readForm takes the files of a form as pictures.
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
			if q.Input = append(q.Input, data); len(q.Input) > maxPictures {
				return fmt.Errorf("the request has more than %d images; it must have 1 to %[1]d", maxPictures)
			}
		} else if err := q.set(part.FormName(), string(data)); err != nil {
			return err
		}
	}
}

// set takes a field of a form or an address. Others than these are for other programs.
func (q *question) set(name, value string) (err error) {
	switch name {
	case "top":
		q.Top, err = strconv.Atoi(value)
	case "dimensions":
		q.Dimensions, err = strconv.Atoi(value)
	case "encoding_format":
		q.Format = value
	case "threshold":
		if q.Threshold, err = ParseThreshold(value); err != nil {
			return err
		}
	case "class":
		q.Class = value
	}
	if err != nil {
		err = fmt.Errorf("%s is %q; it must be a whole number", name, value)
	}
	return err
}

// check refuses what cannot be answered, by a network whose vectors have dim values.
func (q *question) check(dim int) error {
	switch {
	case q.Top < 0 || q.Top > maxTop:
		return fmt.Errorf("top is %d; it must be 1 to %d", q.Top, maxTop)
	case q.Threshold != nil && math.Abs(*q.Threshold) > 1:
		return fmt.Errorf("threshold is %g; it must be a cosine similarity from -1 to 1", *q.Threshold)
	case q.Format != "" && q.Format != "float" && q.Format != "base64":
		return fmt.Errorf("encoding_format is %q; it must be float or base64", q.Format)
	case q.Dimensions != 0 && q.Dimensions != dim:
		return fmt.Errorf("dimensions is %d, and the embeddings of this model have %d values: leave it out", q.Dimensions, dim)
	}
	if q.Top == 0 {
		q.Top = DefaultTop
	}
	return nil
}
