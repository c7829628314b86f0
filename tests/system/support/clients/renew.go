// The part of test_services.py for franz-go. It does what Renew.java does. Takes BOOTSTRAP
// TOKEN_URL SECRET, and trusts the CAs in SSL_CERT_FILE.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func token(context.Context) (oauth.Auth, error) {
	answer, err := http.PostForm(os.Args[2], url.Values{"grant_type": {"client_credentials"},
		"client_id": {"franz-go"}, "client_secret": {os.Args[3]}})
	check(err)
	defer answer.Body.Close()
	var tokens struct {
		Access string `json:"access_token"`
	}
	check(json.NewDecoder(answer.Body).Decode(&tokens))
	return oauth.Auth{Token: tokens.Access}, nil
}

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.DialTLS(), kgo.SASL(oauth.Oauth(token)),
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...))...)
	check(err)
	return client
}

func write(client *kgo.Client, kind string, number int) {
	record := &kgo.Record{Topic: "franz-go-" + kind, Value: fmt.Append(nil, number)}
	check(client.ProduceSync(context.Background(), record).FirstErr())
}

func main() {
	var assignments atomic.Int32
	var hasEnded atomic.Bool
	go func() { io.ReadAll(os.Stdin); hasEnded.Store(true) }()
	busy, idle, transactional := connect(), connect(), connect(kgo.TransactionalID("franz-go"))
	consumer := connect(kgo.ConsumerGroup("franz-go"), kgo.ConsumeTopics("franz-go-busy"),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			assignments.Add(1)
		}))
	written, read := 0, 0
	write(idle, "idle", 0)
	fmt.Println("ready")
	for ; !hasEnded.Load(); written++ {
		write(busy, "busy", written)
		check(transactional.BeginTransaction())
		write(transactional, "atomic", written)
		check(transactional.EndTransaction(context.Background(), kgo.TryCommit))
		time.Sleep(100 * time.Millisecond)
		for read <= written {
			fetches := consumer.PollFetches(context.Background())
			check(fetches.Err())
			read += fetches.NumRecords()
		}
	}
	write(idle, "idle", 1)
	fmt.Println(written, read, assignments.Load())
}
