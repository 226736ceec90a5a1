package drivers

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/store/objectstore"
)

// A response without a checksum prints nothing, and one with a wrong checksum is still refused.
func TestS3ClientIsQuiet(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/shop/damaged" {
			w.Header().Set("X-Amz-Checksum-Crc32", "AAAAAA==")
		}
		_, _ = w.Write([]byte("content"))
	}))
	defer server.Close()
	printed, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	require.NoError(t, err)
	defer func(stderr *os.File) { os.Stderr = stderr }(os.Stderr)
	os.Stderr = printed

	u, err := objectstore.Parse("s3://shop?region=us-east-1&anonymous=true&use_path_style=true&endpoint=" + server.URL)
	require.NoError(t, err)
	bucket, err := u.Open(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, bucket.Close()) }()
	content, err := bucket.ReadAll(t.Context(), "plain")
	require.NoError(t, err)
	require.Equal(t, "content", string(content))
	_, err = bucket.ReadAll(t.Context(), "damaged")
	require.ErrorContains(t, err, "checksum")

	require.NoError(t, printed.Close())
	text, err := os.ReadFile(printed.Name())
	require.NoError(t, err)
	require.Empty(t, string(text))
}
