package serve

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/machine/access"
)

// Config says whom a server answers, and where.
type Config struct {
	Token       string   // token that every caller needs; if empty, only the server's own user and root are answered
	TokenInPath bool     // an address may begin with the token, see access.TokenInPath
	Public      bool     // answer everybody, without a token
	Hosts       []string // host names that are accepted, besides localhost and IP addresses
	Origins     []string // origins of other sites whose pages may call the server
	PathPrefix  string   // prefix below which all routes are served a second time
	Threads     int      // number of threads of a search

	Metrics http.Handler // answers /metrics; nil for no such route
	Log     *slog.Logger // log of refused requests
}

// Server answers requests over HTTP with one network and, if it has one, the index of its vectors.
//
// A caller makes it with NewServer, serves its Handler at once, and calls Compute when the model is loaded. Handlers report an error with
// fail, which chooses the status from the type of the error, and then calls refuse.
type Server struct {
	config     Config
	loaded     chan struct{} // closed once there is a shelf
	shelf      *Shelf        // the live model and index; may be read only once loaded is closed
	mismatched chan struct{} // closed if the server has had to wait for a matching model and index

	draining atomic.Bool  // the server has been told to stop
	inFlight atomic.Int64 // bytes of the bodies of all requests and responses in progress, which are limited
	queries  activity     // queries in progress, which thumbnails wait for

	searches    *queue[search, Found] // collects the searches of requests into batches, which Compute answers
	thumbnails  *thumbnails
	instruments instruments // the metrics
	refusals    *boundedLog // Config.Log, with a limit so that clients cannot flood it
}

// NewServer returns a server whose probes answer at once. Probes are the health checks /healthz and /readyz.
// Other requests wait for Compute.
func NewServer(c Config) (*Server, error) {
	if err := c.normalize(); err != nil {
		return nil, err
	}
	s := &Server{config: c, loaded: make(chan struct{}), mismatched: make(chan struct{}), thumbnails: newThumbnails(thumbnailCacheBytes), refusals: &boundedLog{to: c.Log}}
	s.searches = newQueue[search, Found](evaluate.BlockRows) // the most searches of one batch
	return s, s.instruments.register(s)
}

// Compute gives the server its shelf, and runs the searches of requests until ctx ends. It must be called only once.
func (s *Server) Compute(ctx context.Context, shelf *Shelf) {
	s.shelf = shelf
	close(s.loaded)
	s.searches.run(ctx, func(all []search) ([]Found, error) { return s.find(ctx, all) })
}

// isLoaded reports whether the server has its shelf.
func (s *Server) isLoaded() bool {
	select {
	case <-s.loaded:
		return true
	default:
		return false
	}
}

// find answers a batch of searches. Around a reload, the batch may have searches in two indexes.
func (s *Server) find(ctx context.Context, all []search) (answers []Found, err error) {
	for len(all) > 0 {
		// The first n searches are in the same index, and are answered together.
		n := 1
		for n < len(all) && all[n].index == all[0].index {
			n++
		}
		found, err := all[0].index.answer(ctx, all[:n], s.config.Threads)
		if err != nil {
			return nil, err
		}
		answers = append(answers, found...)
		all = all[n:]
	}
	return answers, nil
}

// Handler returns the handler of all the server's routes.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	// The first argument of jsonHandler lists the parameters that a route accepts. The routes "/{$}" (the root alone) and /page serve
	// the search page for browsers.
	for pattern, handler := range map[string]http.HandlerFunc{
		"POST /v1/embeddings":    jsonHandler(embeddingParameters, s.embeddings),
		"GET /v1/models":         jsonHandler(nil, s.models),
		"GET /v1/models/{id...}": jsonHandler(nil, s.oneModel),
		"POST /v1/search":        s.withIndex(jsonHandler(searchParameters, s.search)),
		"GET /v1/search":         s.withIndex(jsonHandler(storedSearchParameters, s.searchStored)),
		"GET /images/{number}":   s.withIndex(s.image),
		"GET /{$}":               s.withIndex(s.page),
		"GET /page/overview":     s.withIndex(s.pageOverview),
		"GET /page/examples":     s.withIndex(jsonHandler([]string{"class", "filter"}, s.pageExamples)),
	} {
		mux.HandleFunc(pattern, s.onceLoaded(handler))
	}
	if s.config.Metrics != nil {
		mux.Handle("GET /metrics", s.config.Metrics)
	}
	// A request passes these handlers from the outermost one inwards. So refusals are recorded, and have the CORS headers.
	// observe measures requests by their route in mux, and logs refusals. shareWithOrigins adds the CORS headers. limit counts the bytes
	// in flight and sets deadlines. guard answers the probes, and refuses callers who may not be answered.
	handler := s.stripPrefix(s.observe(mux, s.shareWithOrigins(s.limit(s.guard(mux)))))
	if s.config.TokenInPath {
		return access.TokenInPath(s.config.Token, handler)
	}
	return handler
}

// stripPrefix removes Config.PathPrefix from the path. It also accepts paths without the prefix, which come from probes and from
// proxies that strip it.
func (s *Server) stripPrefix(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// With the added slashes, the prefix matches only whole elements of the path, and also the path that is just the prefix.
		rest, found := strings.CutPrefix(r.URL.Path+"/", s.config.PathPrefix+"/")
		if found && s.config.PathPrefix != "" {
			stripped := *r
			stripped.URL = &url.URL{Path: "/" + strings.TrimSuffix(rest, "/"), RawQuery: r.URL.RawQuery}
			r = &stripped
		}
		next.ServeHTTP(w, r)
	})
}

// onceLoaded holds back requests that arrive while the server starts. It refuses them while the model and the index do not match,
// since that may last for ever.
func (s *Server) onceLoaded(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-s.loaded:
		case <-s.mismatched:
		case <-r.Context().Done():
			fail(w, r.Context().Err())
			return
		}
		if !s.isLoaded() {
			refuse(w, http.StatusServiceUnavailable, errors.New("the server waits until its model and its index match; its log says how they differ"))
			return
		}
		next(w, r)
	}
}

// withIndex refuses the requests of a route if the server has no index. It reads the shelf, so it must be inside onceLoaded.
func (s *Server) withIndex(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if s.shelf.origin.Index == "" { // No index file was given.
			fail(w, notFound{errors.New("this server has no index, and answers only /v1/embeddings and /v1/models; start it with --index")})
			return
		}
		next(w, r)
	}
}

// The routes of the probes.
const (
	livenessPath  = "/healthz"
	readinessPath = "/readyz"
)

// isProbe reports whether a request is a health check. guard passes those to probe.
func isProbe(r *http.Request) bool {
	return (r.URL.Path == livenessPath || r.URL.Path == readinessPath) && (r.Method == http.MethodGet || r.Method == http.MethodHead)
}

// probe answers health checks from anybody, so it reveals nothing else. A stale server is ready: all replicas become stale
// together, and they still answer.
func (s *Server) probe(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == readinessPath && (!s.isLoaded() || s.draining.Load()) {
		http.Error(w, "not ready", http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

// jsonHandler returns a handler that parses the route's parameters, calls answer, and writes its result as JSON.
// A question is the parsed parameters of a request.
func jsonHandler(routeParameters []string, answer func(*http.Request, *question) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		q, err := readQuestion(r, routeParameters)
		if err != nil {
			fail(w, err)
			return
		}
		// Parameters that were ignored are named in a header, and also in the answer if that is a map.
		q.nameIgnored(w)
		result, err := answer(r, q)
		if object, ok := result.(map[string]any); ok && q.ignored != nil {
			object["ignored_parameters"] = q.ignored
		}
		// The whole body is encoded first, so that an error can still set the status.
		var body bytes.Buffer
		if err == nil {
			err = json.NewEncoder(&body).Encode(result)
		}
		if err != nil {
			fail(w, err)
			return
		}
		send(w, "application/json", body.Bytes())
	}
}

// refuse responds with an error in the JSON shape that OpenAI's clients read.
func refuse(w http.ResponseWriter, status int, err error) {
	kind := "invalid_request_error"
	if status >= http.StatusInternalServerError {
		kind = "server_error"
	}
	noteReason(w, err) // observe writes the reason to the log.
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	described := map[string]any{"message": err.Error(), "type": kind}
	if errors.As(err, new(notIndexed)) { // The request names an image that the index lacks.
		described["code"] = "image_not_found"
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"error": described})
}
