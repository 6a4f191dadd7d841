package allreduce

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"io"
	"net"
)

// greetingBytes is the size of a greeting. It exceeds any packet, so a network that drops large packets fails already here.
const greetingBytes = 16 << 10

// These name the values of the argument dials, which says which end of a connection this is.
const (
	asDialer   = true
	asListener = false
)

// greet authenticates a new connection: both ends prove that they know the token and that they hear each other. The end that
// dials speaks first. greet returns the connection to use: with certificates (Links.TLS) an encrypted one, unless both ends have set
// Links.Plaintext. After an error it closes conn.
//
// The token is the random secret that the two ranks have already shared through their other transport (see directTransport).
func (l *Links) greet(ctx context.Context, conn net.Conn, token token, dials bool) (net.Conn, error) {
	ctx, cancel := l.withConnectTimeout(ctx) // a silent client must not block the port
	defer cancel()
	raw := conn
	cancelClose := context.AfterFunc(ctx, func() { _ = raw.Close() })
	if tcp, ok := raw.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(keepAlive) // without keep-alives, the workers only notice a lost machine later
	}
	if l.TLS != nil {
		conn = encrypt(raw, l.TLS, dials)
	}
	g := greeter{token: token, speaksFirst: dials, plaintext: l.TLS != nil && l.Plaintext}
	// The dialer calls, the listener answers, and the dialer confirms. These words enter the proofs, so they are part of the protocol.
	err := g.converse(conn, "calls", "answers", "has heard the answer")
	if err == nil && g.plaintext {
		// Both ends now leave TLS. TLS reads ahead, and would swallow unencrypted bytes that follow the dialer's last greeting.
		// So the listener speaks first on the raw connection, which tells the dialer that it no longer reads through TLS.
		conn = raw
		g.speaksFirst = !dials
		err = g.converse(conn, "has left TLS")
	}
	if closed := !cancelClose(); closed { // the context has ended during the greetings
		err = errors.Join(context.Cause(ctx), err)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// greeter is one end of a connection during the greetings.
type greeter struct {
	token       token
	speaksFirst bool
	plaintext   bool // this end asks for no encryption, and so did every greeting of the other end
}

// converse exchanges a greeting for each turn. A greeting is a proof of the token that does not give it away, a byte that asks
// for plaintext, and padding.
// The ends speak alternately. Each turn is named by the words from which its proof is made, so that a greeting of one turn
// cannot be replayed in another.
func (g *greeter) converse(conn net.Conn, turns ...string) error {
	for turn, words := range turns {
		proof := g.token.proof(words)
		greeting := make([]byte, greetingBytes)
		isFirstSpeakersTurn := turn%2 == 0
		if isFirstSpeakersTurn == g.speaksFirst { // this end speaks, and the other one listens
			copy(greeting, proof)
			if g.plaintext {
				greeting[len(proof)] = 1
			}
			if _, err := conn.Write(greeting); err != nil {
				return err
			}
			continue
		}
		if _, err := io.ReadFull(conn, greeting); err != nil {
			return err
		}
		if !hmac.Equal(greeting[:len(proof)], proof) {
			return errors.New("the other end does not know the token of this connection")
		}
		g.plaintext = g.plaintext && greeting[len(proof)] == 1
	}
	return nil
}

// proof returns the HMAC of words with the token as its key.
func (t token) proof(words string) []byte {
	h := hmac.New(sha256.New, t[:])
	_, _ = io.WriteString(h, words) // a hash never fails
	return h.Sum(nil)
}
