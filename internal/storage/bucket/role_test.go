package bucket_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A pod without keys gets them from an agent on its node, which wants the token of the pod's service account.
func TestRoleOfAServiceAccount(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/agent" && r.Header.Get("Authorization") == "account":
			_, _ = fmt.Fprint(w, `{"AccessKeyId": "key", "SecretAccessKey": "secret", "Token": "session", "Expiration": "2099-01-01T00:00:00Z"}`)
		case r.URL.Path == "/bucket" && r.Header.Get("X-Amz-Security-Token") == "session":
			_, _ = fmt.Fprint(w, `<ListBucketResult><Contents><Key>run/result.json</Key><Size>1</Size>
				<LastModified>2026-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>`)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer server.Close()
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("account"), 0o600))
	for variable, value := range map[string]string{
		"HOME": t.TempDir(), "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_REGION": "us-east-1", "AWS_ENDPOINT_URL": server.URL,
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": server.URL + "/agent", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token,
	} {
		t.Setenv(variable, value)
	}
	names, err := open(t, "s3://bucket/run").List(t.Context(), "")
	require.NoError(t, err)
	require.Len(t, names, 1)
}
