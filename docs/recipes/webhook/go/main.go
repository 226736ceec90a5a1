// Command receive receives transitions from Footfall and checks their signatures.
//
//	WEBHOOK_SECRET=whsec_… go run . 127.0.0.1:9000
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

func main() {
	signer, err := standardwebhooks.NewWebhook(os.Getenv("WEBHOOK_SECRET"))
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{Addr: os.Args[1], ReadTimeout: 10 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil || signer.Verify(body, r.Header) != nil {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		var message struct {
			Data struct {
				ID, Audience, Change string
				CustomerID           string `json:"customer_id"`
			}
		}
		if err := json.Unmarshal(body, &message); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		// The same ID may come again: store it with your work, and skip known IDs.
		fmt.Println(message.Data.ID, message.Data.CustomerID, message.Data.Change, message.Data.Audience)
		w.WriteHeader(http.StatusNoContent)
	})}
	log.Fatal(server.ListenAndServe())
}
