package cli

import (
	"cmp"
	"errors"
)

// Transport is the value of --transport: how workers exchange gradients. It does not change the result. Empty means TransportTLS.
type Transport string

// The values of Transport.
const (
	TransportTLS  Transport = "tls"
	TransportTCP  Transport = "tcp"
	TransportNATS Transport = "nats"
	TransportNCCL Transport = "nccl"
)

// TransportUsage is the help text of --transport.
const TransportUsage = "how workers exchange gradients: tls (direct and encrypted), tcp (direct and authenticated, but unencrypted), nats (a ring through the NATS server), " +
	"or nccl (from GPU to GPU and unencrypted, for InfiniBand and RoCE)"

// Confined reports whether gradients and images may leave their machine only with encryption. The user chooses otherwise with --insecure,
// or with a transport that does not encrypt.
func Confined(insecure bool, t Transport) bool {
	return !insecure && t != TransportTCP && t != TransportNCCL
}

// Set implements pflag.Value.
func (t *Transport) Set(value string) error {
	switch Transport(value) {
	case TransportTLS, TransportTCP, TransportNATS, TransportNCCL:
		*t = Transport(value)
		return nil
	}
	return errors.New("it must be tls, tcp, nats or nccl")
}

// String implements pflag.Value.
func (t *Transport) String() string { return string(cmp.Or(*t, TransportTLS)) }

// Type implements pflag.Value.
func (*Transport) Type() string { return "name" }
