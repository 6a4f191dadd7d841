package selfcheck

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/user"
	"regexp"
	"strings"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Report is the result of all checks. It is made to be published: it has no user name, host name, address, folder or UUID.
type Report struct {
	Passed       bool            `json:"passed"` // all checks have ended, and none has failed
	Version      string          `json:"version"`
	Machine      devices.Machine `json:"machine"`
	Kernel       string          `json:"kernel,omitempty"`
	GPUs         []string        `json:"gpus,omitempty"`
	FreeGPUBytes []int64         `json:"free_gpu_memory_bytes,omitempty"` // free memory of each GPU before the checks
	Driver       string          `json:"driver,omitempty"`                // version of the driver
	DriverError  string          `json:"driver_error,omitempty"`          // the driver's first error, at its start or in a failed check
	CUDA         string          `json:"cuda,omitempty"`                  // newest CUDA version that the driver supports
	CuDNN        string          `json:"cudnn,omitempty"`
	CuBLAS       string          `json:"cublas,omitempty"`
	Engine       string          `json:"engine,omitempty"` // the engine, with the versions of its libraries
	Precision    string          `json:"precision,omitempty"`
	Checks       []Check         `json:"checks"`
	Remedies     []Remedy        `json:"remedies,omitempty"` // repetitions of the first failed check
	Speed        *Speed          `json:"resnet50,omitempty"`
}

// Check is the result of one check.
type Check struct {
	Name    string  `json:"name"`
	Verdict string  `json:"verdict"` // passed, failed, warning or skipped
	Detail  string  `json:"detail"`
	Seconds float64 `json:"seconds"`

	// DriverError and Logs come from the last command of a failed check.
	DriverError string `json:"driver_error,omitempty"`
	Logs        []Log  `json:"logs,omitempty"`
}

// describe copies the hardware, the libraries and the engine from what metrix doctor --json has found.
func (r *Report) describe(found *devices.Report) {
	nvidia := found.CUDA
	r.Machine = found.Machine
	r.CUDA, r.CuDNN, r.CuBLAS = nvidia.CUDA, nvidia.CuDNN.Version, nvidia.CuBLAS.Version
	r.GPUs = nil
	for _, d := range nvidia.Devices {
		r.GPUs = append(r.GPUs, fmt.Sprintf("%s, %s, compute capability %s", d.Name, usertext.Bytes(int64(d.MemoryBytes)), d.Capability))
	}
	for _, e := range found.Engines {
		// The precision is cut from the description, since the engine was examined in f32 unless another precision was asked for.
		if e.Name == found.Used {
			r.Engine = anonymise(engine.WithoutPrecision(e.Description, engine.Precision(found.Precision)), localNames())
		}
	}
}

func (r *Report) write(file string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = disk.WriteFile(file, append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("writing the report: %w; run the command in a folder that can be written", err)
	}
	return nil
}

// localNames returns the names of the host and the user, and the host's addresses, which must not appear in the report.
func localNames() []string {
	host, _ := os.Hostname() // empty if it is unknown
	short, _, _ := strings.Cut(host, ".")
	names := []string{host, short, os.Getenv("USER")}
	if u, err := user.Current(); err == nil {
		names = append(names, u.Username)
	}
	own, _ := net.InterfaceAddrs() // addresses with a port are removed anyway
	for _, address := range own {
		if network, ok := address.(*net.IPNet); ok && !network.IP.IsLoopback() {
			names = append(names, network.IP.String())
		}
	}
	return names
}

var (
	// folders matches an absolute path up to its last slash, so that the file's name stays.
	folders = regexp.MustCompile(`\B/[^\s"',;]*/`)
	// addresses matches an IPv4 or a bracketed IPv6 address with its port, such as 10.0.0.1:4222 or 10.0.0.1<4222. It requires the
	// port, so that versions do not match.
	addresses = regexp.MustCompile(`(\d+(\.\d+){3}|\[[\da-f:]+\])[:<]\d+`)
	// uuids matches three forms: a UUID with dashes, perhaps after GPU- or MIG-; a shortened one after such a prefix, as in
	// GPU-8f6a; and 32 hexadecimal digits.
	uuids = regexp.MustCompile(`(?i)(?:(?:MIG|GPU)-)*[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|\b(?-i:MIG|GPU)-[\da-f][\w/-]*|\b[\da-f]{32}\b`)
)

// anonymise removes the given names, the folders of paths, network addresses and UUIDs from a message.
func anonymise(text string, names []string) string {
	text = uuids.ReplaceAllString(text, "UUID")
	text = addresses.ReplaceAllString(text, "ADDRESS")
	text = folders.ReplaceAllString(text, ".../")
	for _, name := range names {
		if name != "" {
			// A name is replaced only as a whole word, which an underscore also ends.
			word := regexp.MustCompile(`(?i)(\b|_)` + regexp.QuoteMeta(strings.ToValidUTF8(name, "")) + `(\b|_)`)
			text = word.ReplaceAllString(text, "${1}NAME${2}")
		}
	}
	return text
}
