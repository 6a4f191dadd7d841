package bucket

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go"
)

// keys provides the credentials of a store. Amazon's client renews the credentials of a role before they expire. But it reads keys
// in a file, such as ~/.aws/credentials or a mounted Secret, only once, and their expiry is unknown. So those keys are read again
// when the store refuses a request.
type keys struct {
	mu        sync.Mutex
	provider  aws.CredentialsProvider
	renewedAt time.Time // renewedAt is when the current credentials replaced earlier ones.
}

// Retrieve implements aws.CredentialsProvider.
func (k *keys) Retrieve(ctx context.Context) (aws.Credentials, error) {
	k.mu.Lock()
	provider := k.provider
	k.mu.Unlock()
	return provider.Retrieve(ctx)
}

// justRenewed is how long after a renewal a refusal may still be due to the earlier credentials.
const justRenewed = time.Minute

// reload reloads the credentials after a refusal, and reports whether there are new ones with which to retry. These may also
// come from another request's call shortly before, since many requests are refused at once. Credentials with an expiry are left to
// Amazon's client.
func (k *keys) reload() bool {
	ctx, cancel := context.WithTimeout(context.Background(), justRenewed)
	defer cancel()
	k.mu.Lock()
	defer k.mu.Unlock()
	old, err := k.provider.Retrieve(ctx)
	if err != nil || old.CanExpire {
		return false
	}
	cfg, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		return false
	}
	current, err := cfg.Credentials.Retrieve(ctx)
	if err == nil && (current.AccessKeyID != old.AccessKeyID || current.SecretAccessKey != old.SecretAccessKey || current.SessionToken != old.SessionToken) {
		k.provider = cfg.Credentials
		k.renewedAt = time.Now()
	}
	return time.Since(k.renewedAt) < justRenewed
}

// renewThemselves reports whether the credentials have an expiry, so that Amazon's client may have new ones for a retry.
func (k *keys) renewThemselves() bool {
	ctx, cancel := context.WithTimeout(context.Background(), justRenewed)
	defer cancel()
	current, err := k.Retrieve(ctx)
	return err != nil || current.CanExpire // Fixed keys cannot fail to be retrieved.
}

// renewing is a retryer that also retries throttled requests, and refused requests if there are new credentials.
type renewing struct {
	aws.RetryerV2
	keys *keys
}

// IsErrorRetryable implements aws.Retryer.
func (r renewing) IsErrorRetryable(err error) bool {
	if untrusted(err) { // A retry cannot make the store's certificate acceptable.
		return false
	}
	// This comes first, since the SDK would retry an expired token with the same keys.
	if refusesKeys(err) && r.keys.reload() {
		return true
	}
	if hasExpiredToken(err) && !r.keys.renewThemselves() {
		return false
	}
	return r.RetryerV2.IsErrorRetryable(err) || transient(statusOf(err))
}

// GetRetryToken implements aws.Retryer without the SDK's quota of retries, which a throttled batch of image requests would use up at once.
func (renewing) GetRetryToken(context.Context, error) (func(error) error, error) {
	return func(error) error { return nil }, nil
}

// RetryDelay implements aws.Retryer. A refused request is retried almost at once, since the new credentials are already loaded.
// Other pauses double from about a second. The SDK's own begin at 50 ms, and would use up all tries while a store restarts.
func (r renewing) RetryDelay(attempt int, err error) (time.Duration, error) {
	if refusesKeys(err) {
		return 100 * time.Millisecond, nil
	}
	delay, failure := retry.NewExponentialJitterBackoff(retry.DefaultMaxBackoff).BackoffDelay(attempt, err)
	if statusOf(err) == http.StatusTooManyRequests { // Google Cloud Storage and R2 take one write per second to a name
		delay = max(delay, time.Second)
	}
	return delay, failure
}

// refusesKeys reports whether a store may have refused a request because of its credentials. Amazon answers expired credentials
// with 400 Bad Request, and a response without a body says no more than that.
func refusesKeys(err error) bool {
	code := statusOf(err)
	return code == http.StatusBadRequest || code == http.StatusUnauthorized || code == http.StatusForbidden
}

// hasExpiredToken reports whether a store has answered that the token of the credentials has expired.
func hasExpiredToken(err error) bool {
	answer, ok := errors.AsType[smithy.APIError](err)
	return ok && answer.ErrorCode() == "ExpiredToken"
}
