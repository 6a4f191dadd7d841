package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/cluster/natsd"
)

// The subjects on which the server's process listens.
const (
	processorSubject = "bench.processor" // asks for the server's CPU time in seconds
	leftSubject      = "bench.left"      // a rank has received all that it needs
)

// serverTimeout bounds a rank's wait for the server, and the server's wait for all rounds.
const serverTimeout = 5 * time.Minute

// server is the NATS server that metrix train starts.
type server struct {
	*natsd.Server
	world int
	nc    *nats.Conn
	left  *nats.Subscription
}

func (o options) load(role credentials.Role) (*credentials.Credentials, error) {
	return credentials.Load(filepath.Join(o.certificates, string(role)), role)
}

// encryptsNATS reports whether the connections to the server carry gradients with TLS.
func (o options) encryptsNATS() bool { return o.nats && !o.plaintext }

func startServer(o options, world int) (s *server, err error) {
	settings := natsd.Options{Host: o.address, Port: nats.DefaultPort}
	if o.encryptsNATS() {
		own, err := o.load(credentials.NATS)
		if err != nil {
			return nil, err
		}
		settings.TLS = own.With(credentials.Worker)
	}
	s = &server{world: world}
	if s.Server, err = natsd.Start(settings); err != nil {
		return nil, err
	}
	if s.nc, err = s.Connect(); err != nil {
		return nil, err
	}
	if s.left, err = s.nc.SubscribeSync(leftSubject); err != nil {
		return nil, err
	}
	_, err = s.nc.Subscribe(processorSubject, func(m *nats.Msg) {
		_ = m.Respond(fmt.Append(nil, cpuSeconds())) // the rank reports a missing answer
	})
	return s, err
}

// wait stops the server once all ranks have left.
func (s *server) wait() error {
	for range s.world {
		if _, err := s.left.NextMsg(serverTimeout); err != nil {
			return fmt.Errorf("waiting for the ranks: %w", err)
		}
	}
	s.nc.Close()
	return s.Close()
}

// connect waits for the server, which may start later than this rank.
func connect(o options, own *credentials.Credentials) (*nats.Conn, error) {
	var settings []nats.Option
	if o.encryptsNATS() {
		settings = append(settings, nats.Secure(own.With(credentials.NATS)))
	}
	var err error
	for end := time.Now().Add(serverTimeout); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		var nc *nats.Conn
		if nc, err = nats.Connect(o.address, settings...); err != nil {
			continue
		}
		if _, err = serverCPUSeconds(nc); err == nil {
			return nc, nil
		}
		nc.Close()
	}
	return nil, fmt.Errorf("no server answers at %s: %w", o.address, err)
}

// leave tells the server that this rank no longer needs it.
func leave(nc *nats.Conn) error {
	defer nc.Close()
	return errors.Join(nc.Flush(), nc.Publish(leftSubject, nil))
}

// serverCPUSeconds asks the server's process for its CPU time.
func serverCPUSeconds(nc *nats.Conn) (float64, error) {
	answer, err := nc.Request(processorSubject, nil, serverTimeout)
	if err != nil {
		return 0, fmt.Errorf("asking the server for its processor time: %w", err)
	}
	return strconv.ParseFloat(string(answer.Data), 64)
}

// cpuSeconds returns the CPU time of this process.
func cpuSeconds() float64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // The call cannot fail.
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
}
