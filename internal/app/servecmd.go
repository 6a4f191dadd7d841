package app

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/serve"
)

// serveOptions are the flags of metrix serve.
type serveOptions struct {
	encoding
	index, listen, token, cert, key string
}

func newServe() *cobra.Command {
	var o serveOptions
	cmd := &cobra.Command{
		Use:   "serve CHECKPOINT --index FILE",
		Short: "Serve embeddings and search over HTTP, with a page to search by image",
		Long: `serve runs an inference server for the model of CHECKPOINT:

  POST /v1/embeddings   embeds images, in OpenAI's format
  POST /v1/search       returns each image's nearest neighbours in the index and its class, or "unknown"
  GET /                 a page to search by image

Without a token or a certificate, it listens only on localhost. Clients send the token as "Authorization: Bearer TOKEN";
browsers prompt for it as a password. Every flag can also be set by an environment variable: --token is METRIX_TOKEN.`,
		Example: `  metrix serve facebook/dinov2-small --index photos.npy
  curl --data-binary @shoe.jpg 'http://127.0.0.1:8080/v1/search?top=5'`,
		Args: ordered(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error { return o.serve(cmd, args[0]) },
	}
	f := cmd.Flags()
	f.StringVar(&o.index, "index", "", "file of embeddings to search in, written by metrix embed (default: only embeddings are served)")
	f.StringVar(&o.listen, "listen", "127.0.0.1:8080", "address and port to listen on; port 0 takes a free one")
	f.StringVar(&o.token, "token", "", "bearer token that every request must send")
	f.StringVar(&o.cert, "cert", "", "certificate file for HTTPS")
	f.StringVar(&o.key, "key", "", "key file of the certificate")
	o.flags(f)
	o.thresholdFlag(f)
	return cmd
}

// serve answers until it is stopped by a signal.
func (o *serveOptions) serve(cmd *cobra.Command, folder string) (err error) {
	ctx, stop, release := cli.Interrupts(cmd.Context())
	defer release()
	if err := cli.FromEnvironment(cmd); err != nil {
		return err
	}
	listener, err := o.listener()
	if err != nil {
		return cli.Usage(err)
	}
	defer listener.Close()      // Serve closes it, too
	seen, _ := os.Stat(o.index) // before it is read: it may be replaced meanwhile
	loading, loaded := cli.Until(ctx, stop)
	e, index, err := o.openIndex(loading, cmd, folder, o.index)
	loaded()
	if err != nil {
		return err
	}
	defer e.Close()
	cli.Announce("dimensions", strconv.Itoa(e.Dim))
	cli.Announce(map[bool]string{false: "checkpoint", true: "pretrained"}[e.Published], e.Path)
	var shelf *serve.Shelf
	if index != nil {
		warn(cmd, index.Outdated(o.index))
		if shelf, err = serve.NewShelf(o.index, index, e.Recipe.Eval.Prediction, seen); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, shelf.Close()) }()
	}
	s := serve.NewServer(e, shelf, o.token, o.threads)
	ctx, cancel := context.WithCancel(ctx)
	var computing sync.WaitGroup
	computing.Go(func() { s.Compute(ctx) })
	defer computing.Wait()
	defer cancel()
	return o.answer(cmd, listener, s.HTTPServer(), e.Name, stop)
}

// listener listens, on other machines' requests only if a token or a certificate is given.
func (o *serveOptions) listener() (net.Listener, error) {
	if (o.cert == "") != (o.key == "") {
		return nil, errors.New("--cert and --key must be given together")
	}
	address, err := net.ResolveTCPAddr("tcp", o.listen)
	if err != nil {
		return nil, fmt.Errorf("--listen %s: %w; write it as HOST:PORT", o.listen, err)
	}
	if !address.IP.IsLoopback() && o.token == "" && o.cert == "" {
		return nil, fmt.Errorf("--listen %s would allow unauthenticated remote access: add --token or --cert, or listen on 127.0.0.1", o.listen)
	}
	var secure *tls.Config
	if o.cert != "" {
		pair, err := tls.LoadX509KeyPair(o.cert, o.key)
		if err != nil {
			return nil, fmt.Errorf("--cert and --key: %w", err)
		}
		secure = &tls.Config{Certificates: []tls.Certificate{pair}}
	}
	listener, err := net.ListenTCP("tcp", address)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w; choose another address with --listen", err)
	case secure != nil:
		return tls.NewListener(listener, secure), nil
	}
	return listener, nil
}

// shutdownTime is how long requests in progress may take when the server is stopped.
const shutdownTime = 10 * time.Second

func (o *serveOptions) answer(cmd *cobra.Command, listener net.Listener, web *http.Server, name string, stop <-chan struct{}) error {
	ended := make(chan error, 1)
	scheme := "http"
	if o.cert != "" {
		scheme = "https"
	}
	go func() { ended <- web.Serve(listener) }()
	if !cli.Announce("address", listener.Addr().String()) {
		fmt.Fprintf(cmd.OutOrStdout(), "%s answers on %s://%s\n", name, scheme, listener.Addr())
	}
	select {
	case err := <-ended:
		return err
	case <-stop:
	case <-cmd.Context().Done():
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTime)
	defer cancel()
	return web.Shutdown(ctx)
}
