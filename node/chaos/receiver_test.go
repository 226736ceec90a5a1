package chaos

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// receiver is a webhook in a process of its own, which faults kill. It writes each transition to a
// file before it accepts the call. Some calls it refuses, answers late, or not at all.
type receiver struct {
	address, file, log string
	process            *local.Process
}

// received is a line of the receiver's file.
type received struct {
	ID, Audience, Change string
	CustomerID           string `json:"record_id"` // it stays when the visible ID changes
}

const (
	webhookSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	// These variables of the environment make this program the receiver.
	receiverAddress, receiverFile = "FOOTFALL_CHAOS_RECEIVER", "FOOTFALL_CHAOS_RECEIVED"
)

func newReceiver(t *testing.T, dir, address string) *receiver {
	t.Helper()
	r := &receiver{address: address, file: filepath.Join(dir, "received"), log: filepath.Join(dir, "receiver.log")}
	r.start(t)
	t.Cleanup(func() { require.NoError(t, r.process.Kill()) })
	return r
}

func (r *receiver) url() string { return "http://" + r.address }

func (r *receiver) start(t *testing.T) {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	r.process, err = local.StartProcess(local.Command{
		Title: "webhook", Path: self, Env: append(os.Environ(), receiverAddress+"="+r.address, receiverFile+"="+r.file), Log: r.log,
	})
	require.NoError(t, err)
}

// read returns the transitions that the receiver has written, without repeated ones, and how many
// came again.
func (r *receiver) read(t *testing.T) (all []received, repeated int) {
	t.Helper()
	require.NoError(t, r.process.Ended())
	text, err := os.ReadFile(r.file)
	if !os.IsNotExist(err) {
		require.NoError(t, err)
	}
	seen := map[string]received{}
	for line := range bytes.Lines(text) {
		var one received
		if json.Unmarshal(line, &one) != nil {
			continue // the process was killed meanwhile, and has not accepted the call
		}
		if before, again := seen[one.ID]; again {
			require.Equal(t, before, one, "a repeated transition differs")
			repeated++
			continue
		}
		seen[one.ID] = one
		all = append(all, one)
	}
	return all, repeated
}

// receiverMain runs the receiver if this process was started as one.
func receiverMain() {
	address := os.Getenv(receiverAddress)
	if address == "" {
		return
	}
	fmt.Fprintln(os.Stderr, serveWebhook(address, os.Getenv(receiverFile)))
	os.Exit(1)
}

func serveWebhook(address, path string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	signer, err := standardwebhooks.NewWebhook(webhookSecret)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", address) //nolint:noctx // ends with the process
	if err != nil {
		return err
	}
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the connection has ended
		}
		if err := signer.Verify(body, r.Header); err != nil {
			fmt.Fprintln(os.Stderr, "wrong signature:", err)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		chance := rand.IntN(100)
		if chance < 4 {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		var call struct{ Data received }
		if err := json.Unmarshal(body, &call); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		line, err := json.Marshal(call.Data)
		if err == nil {
			_, err = fmt.Fprintf(file, "\n%s", line) // the last line may be incomplete
		}
		switch {
		case err != nil:
			fmt.Fprintln(os.Stderr, err)
			w.WriteHeader(http.StatusInternalServerError)
		case chance < 8: // the answer is lost
			panic(http.ErrAbortHandler)
		case chance < 10:
			<-time.After(rand.N(time.Second))
		}
	})}
	return server.Serve(listener)
}
