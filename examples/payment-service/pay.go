// Makes one payment through the payment service, however often it is run with the same key.
// Usage: go run pay.go URL TOKEN_FILE KEY RECIPIENT AMOUNT
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"
)

// The service or a proxy is busy, or the outcome is not known yet.
var retryStatuses = []int{429, 502, 503, 504}

var client = http.Client{Timeout: 40 * time.Second}

func main() {
	if len(os.Args) != 6 {
		log.Fatal("usage: go run pay.go URL TOKEN_FILE KEY RECIPIENT AMOUNT")
	}
	token, err := os.ReadFile(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	body, err := json.Marshal(map[string]any{"recipient": os.Args[4], "asset": 0, "amount": os.Args[5]})
	if err != nil {
		log.Fatal(err)
	}

	request, err := http.NewRequest(http.MethodPost, os.Args[1]+"/v1/payments", nil)
	if err != nil {
		log.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	request.Header.Set("Idempotency-Key", os.Args[3])
	request.Header.Set("Content-Type", "application/json")
	status, answer := sendUntilAnswered(request, body)

	switch status {
	case http.StatusOK:
		fmt.Printf("paid: %s\n", answer)
	case http.StatusPaymentRequired:
		fmt.Printf("not paid: %s\n", answer)
		os.Exit(1)
	default:
		fmt.Printf("no outcome; fix the cause and use the same key: %s\n", answer)
		os.Exit(1)
	}
}

// A timeout or a lost connection never means "not paid", so this repeats the request with its key.
func sendUntilAnswered(request *http.Request, body []byte) (int, []byte) {
	for {
		status, answer, err := send(request, body)
		switch {
		case err != nil:
			log.Printf("retrying: %v", err)
		case slices.Contains(retryStatuses, status):
			log.Printf("retrying: %s", answer)
		default:
			return status, answer
		}
		time.Sleep(time.Second)
	}
}

func send(template *http.Request, body []byte) (int, []byte, error) {
	request := template.Clone(template.Context())
	request.Body = io.NopCloser(bytes.NewReader(body))

	response, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()

	answer, err := io.ReadAll(response.Body)
	return response.StatusCode, answer, err
}
