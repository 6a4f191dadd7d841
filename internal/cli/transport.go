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
)

// TransportUsage explains the flag.
const TransportUsage = "how workers exchange gradients: tls (direct and encrypted), tcp (direct and authenticated, but unencrypted), or nats (a ring through the NATS server)"

// Set implements pflag.Value.
func (t *Transport) Set(value string) error {
	switch Transport(value) {
	case TransportTLS, TransportTCP, TransportNATS:
		*t = Transport(value)
		return nil
	}
	return errors.New("it must be tls, tcp or nats")
}

// String implements pflag.Value.
func (t *Transport) String() string { return string(cmp.Or(*t, TransportTLS)) }

// Type implements pflag.Value.
func (*Transport) Type() string { return "name" }
