// Package webhook_test calls the receivers of docs/guides/send-to-destinations.md.
package webhook_test

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

// Each receiver accepts a signed transition, refuses a changed and an old one, and follows a
// resynchronisation.
func TestReceivers(t *testing.T) {
	for _, recipe := range [][]string{
		{"python3", "python/receive.py", "PORT"},
		{"node", "javascript/receive.mjs", "PORT"},
		{"go", "run", "./go", "127.0.0.1:PORT"},
	} {
		t.Run(recipe[0], func(t *testing.T) {
			if _, err := exec.LookPath(recipe[0]); err != nil {
				local.SkipMissing(t, "%v", err)
			}
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			_, port, err := net.SplitHostPort(l.Addr().String())
			require.NoError(t, err)
			require.NoError(t, l.Close())
			last := len(recipe) - 1
			arguments := append([]string{}, recipe[1:last]...)
			arguments = append(arguments, string(bytes.ReplaceAll([]byte(recipe[last]), []byte("PORT"), []byte(port))))
			cmd := exec.CommandContext(t.Context(), recipe[0], arguments...)
			cmd.Env, cmd.Stderr = append(os.Environ(), "WEBHOOK_SECRET="+secret), os.Stderr
			out, err := cmd.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, start(cmd))
			t.Cleanup(func() { stop(cmd) })

			address := "http://127.0.0.1:" + port
			require.Eventually(t, func() bool {
				conn, err := net.Dial("tcp", "127.0.0.1:"+port)
				if err == nil {
					_ = conn.Close()
				}
				return err == nil
			}, time.Minute, 10*time.Millisecond)
			body := payload(t, entry("900", "time", 1))
			require.Equal(t, http.StatusUnauthorized, send(t, address, time.Now(), body, body+" "))
			require.Equal(t, http.StatusUnauthorized, send(t, address, time.Now().Add(-time.Hour), body, body))
			require.Equal(t, http.StatusNoContent, send(t, address, time.Now(), body, body))
			lines := bufio.NewReader(out)
			line, err := lines.ReadString('\n')
			require.NoError(t, err)
			require.Equal(t, "t1 900 entered about_to_leave\n", line)

			// Of three members, 900 is not repeated, one is, and one belongs to another shard.
			const first, shards = 1798300000000000, 3
			shard := messages.ShardOf("900", shards)
			for _, tr := range []*footfallv1.Transition{
				entry(idIn(shard, shards), "resync", first), entry(idIn((shard+1)%shards, shards), "resync", 2),
				{Change: "resynced", Cause: "resync", Shard: uint32(shard), Resync: &footfallv1.ResyncScope{Shards: shards, FirstSequence: first}},
			} {
				body := payload(t, tr)
				require.Equal(t, http.StatusNoContent, send(t, address, time.Now(), body, body))
			}
			line, err = lines.ReadString('\n')
			require.NoError(t, err)
			require.Equal(t, "2 members\n", line)
		})
	}
}

func entry(customer, cause string, sequence uint64) *footfallv1.Transition {
	return &footfallv1.Transition{Id: "t1", Audience: "about_to_leave", CustomerId: customer, RecordId: customer, Change: "entered", Cause: cause, Sequence: sequence}
}

// idIn returns a customer ID of a shard.
func idIn(shard, shards int) string {
	for i := 0; ; i++ {
		if id := fmt.Sprint("Zoë ", i); messages.ShardOf(id, shards) == shard {
			return id
		}
	}
}

// payload returns the body of a call, with the transition as a node encodes it.
func payload(t *testing.T, tr *footfallv1.Transition) string {
	t.Helper()
	data, err := messages.Marshaler{}.Marshal(tr)
	require.NoError(t, err)
	return fmt.Sprintf(`{"type":"audience.%s","timestamp":"2026-03-12T08:00:00Z","data":%s}`, tr.GetChange(), data)
}

// send signs one body and sends another.
func send(t *testing.T, address string, at time.Time, signed, sent string) int {
	t.Helper()
	signer, err := standardwebhooks.NewWebhook(secret)
	require.NoError(t, err)
	signature, err := signer.Sign("t1", at, []byte(signed))
	require.NoError(t, err)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address, bytes.NewReader([]byte(sent)))
	require.NoError(t, err)
	r.Header.Set("webhook-id", "t1")
	r.Header.Set("webhook-timestamp", fmt.Sprint(at.Unix()))
	r.Header.Set("webhook-signature", "v1,AAAA "+signature) // a receiver must check each
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	return response.StatusCode
}
