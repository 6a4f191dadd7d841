package command

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/telemetry"
	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/machine/access"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// serveOptions are the flags of metrix serve. The embedded encoding has the flags of all commands that embed images: engine, precision,
// fit, threads and threshold. cert and key are the files for HTTPS.
type serveOptions struct {
	encoding
	index, listen, cert, key string
	config                   serve.Config
}

// newServe builds the command metrix serve.
func newServe() *cobra.Command {
	var o serveOptions
	cmd := &cobra.Command{
		Use:   "serve CHECKPOINT --index FILE",
		Short: "Serve embeddings and search over HTTP, with a page to search by image",
		Long: `serve runs an inference server for the model of CHECKPOINT:

  POST /v1/embeddings   embeds images, in OpenAI's format
  POST /v1/search       returns each image's nearest neighbours in the index and its class, or "unknown"
  GET /                 a page to search by image
  GET /healthz, /readyz probes, which need no token
  GET /metrics          Prometheus metrics

The model and the index may be in a bucket. A replaced index goes live without a restart, and so does a new model once
the index is of that model (docs/guides/serve.md).

Without a token, it listens only on localhost, and answers only you and root. Where the system cannot tell who calls, as
on macOS, the printed address contains a generated token. Clients send a token as "Authorization: Bearer TOKEN";
browsers prompt for it as a password. Every flag can also be set by an environment variable: --token is METRIX_TOKEN.`,
		Example: `  metrix serve facebook/dinov2-small --index photos.npy
  curl --data-binary @shoe.jpg 'http://127.0.0.1:8080/v1/search?top=5'`,
		Args: ordered(cobra.ExactArgs(1)), // ordered also checks that the model comes first.
		RunE: func(cmd *cobra.Command, args []string) error { return o.serve(cmd, args[0]) },
	}
	f := cmd.Flags()
	f.StringVar(&o.index, "index", "", "file of embeddings to search in, written by metrix embed (default: only embeddings are served)")
	f.StringVar(&o.listen, "listen", "127.0.0.1:8080", "address and port to listen on; port 0 takes a free one")
	f.StringVar(&o.config.Token, "token", "", "bearer token that every request but the probes must send")
	f.BoolVar(&o.config.Public, "public", false, "answer everybody who reaches the address, without a token")
	f.StringVar(&o.cert, "cert", "", "certificate file for HTTPS; it is read again when it is renewed")
	f.StringVar(&o.key, "key", "", "key file of the certificate")
	f.StringSliceVar(&o.config.Hosts, "allow-host", nil, "host `names` to answer to, besides localhost and addresses (default: none, or any with --token, --cert or --public)")
	f.StringSliceVar(&o.config.Origins, "allow-origin", nil, "`origins` whose pages may call the API (CORS), such as https://shop.example.com")
	f.StringVar(&o.config.PathPrefix, "path-prefix", "", "`path` below which a proxy passes requests on without stripping it, such as /search")
	o.flags(f) // This method and the next two add the flags of the embedded encoding.
	o.fitFlag(f)
	o.thresholdFlag(f)
	return cmd
}

// serve answers until it is stopped by a signal. modelName is the argument CHECKPOINT. Probes are already answered while the model is
// being loaded.
func (o *serveOptions) serve(cmd *cobra.Command, modelName string) error {
	// The first signal closes stop, after which the accepted requests are still answered. One that insists cancels ctx. With
	// ShareClients, the polls of a bucket reuse their connections and credentials.
	ctx, stop, release := cli.Interrupts(bucket.ShareClients(cmd.Context()))
	defer release()
	if err := cli.FromEnvironment(cmd); err != nil { // Flags that are not given take the values of their METRIX_ variables.
		return err
	}
	// Until serve returns, Go's scheduler has one processor more than the threads that compute, so that it does not interrupt them.
	defer processors.Spare(o.threads)()
	host, _ := os.Hostname() // The name only tells replicas apart, so an error is ignored.
	instruments := telemetry.Install(ctx, "serve", host, func(text string) { slog.Warn(text) })
	defer instruments.Shutdown()
	o.config.Threads, o.config.Metrics, o.config.Log = o.threads, instruments.Metrics(), slog.Default()
	// Driven means that the Python package has started this process. It raises refused requests as exceptions, so they are not logged.
	if cli.Driven() {
		o.config.Log = slog.New(slog.DiscardHandler)
	}
	listener, err := o.listener()
	if err != nil {
		return cli.Usage(err)
	}
	defer listener.Close()
	// If the system cannot tell which user calls, a generated token in the address keeps other users out.
	if o.ownerOnly() && !access.IdentifiesCallers() {
		o.config.Token = rand.Text()
		o.config.TokenInPath = true
	}
	server, err := serve.NewServer(o.config)
	if err != nil {
		return cli.Usage(err)
	}

	// The server starts first, for the probes. The shelf then holds the model and the index that are served: Watch replaces them when
	// their files change, and Compute does the work of the requests until serving ends.
	// serving ends when the server has ended, or when ctx does.
	serving, end := context.WithCancel(ctx)
	defer end()
	serverEnded := make(chan error, 1)
	go func() {
		defer end()
		serverEnded <- server.Serve(serving, listener, stop)
	}()
	loading, endLoading := cli.Until(serving, stop) // The first signal already cancels the loading.
	// AwaitShelf loads the model and the index. If they do not belong together, it waits until one of them is replaced.
	shelf, err := server.AwaitShelf(loading, o.origin(cmd, modelName))
	endLoading()
	if errors.Is(err, context.Canceled) {
		err = cli.ErrInterrupted
	}
	if err != nil {
		end()
		return errors.Join(err, <-serverEnded)
	}
	o.announce(cmd, shelf, listener.Addr())
	var watcher sync.WaitGroup
	watcher.Go(func() { shelf.Watch(serving) })
	server.Compute(serving, shelf)
	watcher.Wait()
	return errors.Join(<-serverEnded, shelf.Close())
}

// origin tells the server how to open the model and the index. For the Python package, the model is pinned, so that a Model
// object keeps its weights when the files change.
func (o *serveOptions) origin(cmd *cobra.Command, modelName string) serve.Origin {
	return serve.Origin{
		Model: modelName, Index: o.index, Pinned: cli.Driven(),
		Open: func(ctx context.Context, index *vectors.Table) (*encoder.Encoder, error) {
			e, err := o.open(ctx, cmd, modelName, index)
			if err == nil {
				e.Threshold, e.ThresholdSource = o.thresholdOf(e.Network) // --threshold, or else the model's
			}
			return e, err
		},
	}
}

// announce says what is served, and where. cli.Announce sends a value to the Python package, and reports whether that is the parent of
// this process; otherwise it does nothing. inform writes to standard error, and ignores an empty text.
func (o *serveOptions) announce(cmd *cobra.Command, shelf *serve.Shelf, address net.Addr) {
	model, index := shelf.Serving()
	cli.Announce("id", model.Name)
	cli.Announce("dimensions", strconv.Itoa(model.Dim))
	if model.Published {
		cli.Announce("pretrained", model.Path)
	} else {
		cli.Announce("checkpoint", model.Path)
	}
	// These notes name the vectors that this version would compute differently, and labels so similar that they may be mistyped.
	if index != nil {
		inform(cmd, index.Outdated(o.index))
		inform(cmd, index.SimilarLabels())
	}
	scheme := "http"
	if o.cert != "" {
		scheme = "https"
	}
	url := fmt.Sprintf("%s://%s", scheme, address)
	if o.config.TokenInPath {
		url += "/" + o.config.Token
	}
	if !cli.Announce("address", address.String()) {
		fmt.Fprintf(cmd.OutOrStdout(), "%s answers on %s\n", model.Name, url)
	}
	if o.config.TokenInPath {
		inform(cmd, "The address ends in a generated token, since this system cannot tell which user calls. To choose the token, set METRIX_TOKEN.")
	}
}

// ownerOnly reports whether only the server's own user and root may call it, because there is neither --token nor --public.
func (o *serveOptions) ownerOnly() bool { return o.config.Token == "" && !o.config.Public }

// listener opens the address of --listen. It refuses an address that other machines can reach, unless there is a token or --public.
func (o *serveOptions) listener() (net.Listener, error) {
	if (o.cert == "") != (o.key == "") {
		return nil, errors.New("--cert and --key must be given together")
	}
	address, err := net.ResolveTCPAddr("tcp", o.listen)
	if err != nil {
		return nil, fmt.Errorf("--listen %s: %w; write it as HOST:PORT", o.listen, err)
	}
	if !address.IP.IsLoopback() && o.ownerOnly() {
		return nil, fmt.Errorf("--listen %s would show the images and labels to other machines: add --token, or --public if everybody may see them", o.listen)
	}
	var tlsConfig *tls.Config
	if o.cert != "" {
		tlsConfig, err = serve.TLSConfig(o.cert, o.key)
		if err != nil {
			return nil, fmt.Errorf("--cert and --key: %w", err)
		}
	}
	listener, err := net.ListenTCP("tcp", address)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w; choose another address with --listen", err)
	case tlsConfig != nil:
		return tls.NewListener(listener, tlsConfig), nil
	}
	return listener, nil
}
