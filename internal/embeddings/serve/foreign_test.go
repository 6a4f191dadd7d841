package serve

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/evaluate"
)

func TestForeignParametersAreNamedAndNearMissesRefused(t *testing.T) {
	s := newShop(t)
	s.serve(s.dir, nil)
	for name := range strings.FieldsSeq("request_id v t ts lang app token trace-id utm_source") {
		var answer map[string]any
		require.Equal(t, http.StatusOK, s.call("POST", "/v1/search?"+name+"=1", &answer), name)
		require.Equal(t, []any{name}, answer["ignored_parameters"])
	}
	for name := range strings.FieldsSeq("Top top_k topK tpo k limit class[] clas filters treshold score_threshold groupBy large") {
		require.Equal(t, http.StatusBadRequest, s.call("POST", "/v1/search?"+name+"=1", new(any)), name)
	}
	require.Equal(t, "v", respond(s.server, "GET", "http://localhost/images/0?v=2").Header().Get(ignoredHeader))

	q, err := ask(searchParameters, "", `{"input": "AA==", "context": {"a": 1}, "stock": "yes"}`)
	require.NoError(t, err)
	p := &pair{model: s.shelf.now.Load().model, index: &collection{Index: NewIndex(catalogue(20, 2, 3, 5), evaluate.Nearest)}}
	_, err = p.plan(q)
	require.ErrorContains(t, err, `"stock" is no parameter`)
}
