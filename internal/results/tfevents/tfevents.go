// Package tfevents writes the event files that TensorBoard reads: length, checksum, a protobuf message of type
// tensorflow.Event (event.proto, summary.proto), checksum.
package tfevents

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// The numbers of the fields that are written here, with a line for each message: Event, SessionLog, Summary, Summary.Value and
// Summary.Image. sessionStart alone is not a field, but the value START of sessionStatus.
const (
	eventTime, eventStep, eventVersion, eventSummary, eventSession = 1, 2, 3, 5, 7
	sessionStatus, sessionStart                                    = 1, 1
	summaryValue                                                   = 1
	valueTag, valueNumber, valueImage                              = 1, 2, 4
	imageHeight, imageWidth, imageColours, imageBytes              = 1, 2, 3, 4
)

// Scalar is a number with the name under which TensorBoard draws it.
type Scalar struct {
	Tag   string
	Value float64
}

// Prefix begins the name of every event file.
const Prefix = "events.out.tfevents."

// File is an event file, which is created at the first write. If it is deleted, a new file takes the later events.
type File struct {
	dir  string
	path string // empty until the file is made
	size int64  // bytes that were written completely
}

// New returns an event file in a folder. Its name will hold the time, since TensorBoard reads a folder's files in that order.
func New(dir string) *File { return &File{dir: dir} }

// Append writes encoded events. A write that fails half-way is cut off again, so that it does not keep a disk full.
func (f *File) Append(events []byte) error {
	if len(events) == 0 {
		return nil
	}
	file, err := f.open()
	if err != nil {
		return err
	}
	// TensorBoard expects a file to begin with an event that names the version of the format.
	if f.size == 0 {
		events = append(event(0, message(nil, eventVersion, []byte("brain.Event:2"))), events...)
	}
	_, err = file.WriteAt(events, f.size)
	if err := errors.Join(err, file.Close()); err != nil { // NFS reports a full disk only on closing
		_ = os.Truncate(f.path, f.size) // if this fails too, the next call overwrites the rest
		return err
	}
	f.size += int64(len(events))
	return nil
}

// open opens the event file, or creates a new one if there is none yet or it was deleted.
func (f *File) open() (*os.File, error) {
	file, err := os.OpenFile(f.path, os.O_WRONLY, 0) // An empty path does not exist either.
	if !errors.Is(err, fs.ErrNotExist) {
		return file, err
	}
	now := time.Now()
	path := filepath.Join(f.dir, fmt.Sprintf("%s%010d.%09d", Prefix, now.Unix(), now.Nanosecond()))
	file, err = os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666)
	if err == nil {
		f.path = path
		f.size = 0
	}
	return file, err
}

// Begin returns the event which says that the events of step and later steps follow, and that their earlier events are void.
func Begin(step int64) []byte {
	return event(step, message(nil, eventSession, number(nil, sessionStatus, sessionStart)))
}

// Scalars returns the event with the scalars of a step.
func Scalars(step int64, list ...Scalar) []byte {
	var summary []byte
	for _, s := range list {
		value := message(nil, valueTag, []byte(s.Tag))
		value = protowire.AppendFixed32(protowire.AppendTag(value, valueNumber, protowire.Fixed32Type), math.Float32bits(float32(s.Value)))
		summary = message(summary, summaryValue, value)
	}
	return event(step, message(nil, eventSummary, summary))
}

// Image returns the event with an image of a step. file has the bytes of a JPEG or PNG file.
func Image(step int64, tag string, width, height int, file []byte) []byte {
	const rgb = 3
	img := number(nil, imageHeight, height)
	img = number(img, imageWidth, width)
	img = number(img, imageColours, rgb)
	img = message(img, imageBytes, file)
	value := message(nil, valueTag, []byte(tag))
	value = message(value, valueImage, img)
	summary := message(nil, summaryValue, value)
	return event(step, message(nil, eventSummary, summary))
}

// event returns the record of an Event with the present time, a step, and the further fields in content. A record is the length of the
// message, the checksum of that length, the message, and its checksum.
func event(step int64, content []byte) []byte {
	now := float64(time.Now().UnixMicro()) / 1e6
	m := protowire.AppendFixed64(protowire.AppendTag(nil, eventTime, protowire.Fixed64Type), math.Float64bits(now))
	m = append(number(m, eventStep, int(step)), content...)
	b := binary.LittleEndian.AppendUint64(nil, uint64(len(m)))
	b = binary.LittleEndian.AppendUint32(b, checksum(b))
	return binary.LittleEndian.AppendUint32(append(b, m...), checksum(m))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum is the masked CRC-32C of TensorFlow's records.
func checksum(b []byte) uint32 {
	c := crc32.Checksum(b, castagnoli)
	return (c>>15 | c<<17) + 0xa282ead8
}

// message appends a field with bytes to b: a string, or a nested message.
func message(b []byte, field protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), content)
}

// number appends a field with an integer to b.
func number(b []byte, field protowire.Number, v int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), uint64(v))
}
