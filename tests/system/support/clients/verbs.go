// The main program for sarama.go and for kafka-go.go. It has the verbs of verbs.py, and these:
//
//	manage BOOTSTRAP TOPIC                                changes a topic, and reads each change
//	visit BOOTSTRAP TOPIC GROUP MECHANISM USER PASSWORD   makes the visit of test_access.py
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

var brokers, topic = strings.Split(os.Args[2], ","), os.Args[3]

type record struct {
	Partition int         `json:"p"`
	Offset    int64       `json:"o"`
	Key       *string     `json:"k"`
	Value     *string     `json:"v"`
	Headers   [][2]string `json:"h"`
}

// Neither client knows Kafka's names for errors.
var errorNames = map[int]string{
	29: "TOPIC_AUTHORIZATION_FAILED",
	30: "GROUP_AUTHORIZATION_FAILED",
	58: "SASL_AUTHENTICATION_FAILED",
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func toBytes(text *string) []byte {
	if text == nil {
		return nil
	}
	return []byte(*text)
}

func toText(data []byte) *string {
	if data == nil {
		return nil
	}
	text := string(data)
	return &text
}

func show(it record) { fmt.Println(string(must(json.Marshal(it)))) }

// Waits until a change reads back, as Terraform's provider does. `describe` gives the count of
// replicas of each partition, and the settings that somebody has set.
func readsBack(wanted string, describe func() ([]int, map[string]string, error)) {
	deadline := time.Now().Add(30 * time.Second)
	for {
		replicas, settings, err := describe()
		if err == nil && fmt.Sprint(replicas, settings) == wanted {
			return
		}
		if time.Now().After(deadline) {
			log.Fatalf("set %s, and read %v %v (error: %v)", wanted, replicas, settings, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func main() {
	rest := os.Args[4:]
	switch os.Args[1] {
	case "write":
		var records []record
		for input := json.NewDecoder(os.Stdin); input.More(); {
			var it record
			check(input.Decode(&it))
			records = append(records, it)
		}
		write(rest[0], records)
	case "read", "seek":
		records := make(chan record)
		if os.Args[1] == "read" {
			startReaders(records)
		} else {
			number, isTime := strings.CutPrefix(rest[1], "@")
			go readFrom(must(strconv.ParseInt(number, 10, 64)), isTime, records)
		}
		for range must(strconv.Atoi(rest[0])) {
			show(<-records)
		}
	case "member":
		ctx, stop := context.WithCancel(context.Background())
		go func() {
			must(io.Copy(io.Discard, os.Stdin))
			stop()
		}()
		member(ctx, rest[0])
	case "manage":
		manage()
	case "visit":
		if err := visit(rest[0], rest[1], rest[2], rest[3]); err != nil {
			for code, name := range errorNames {
				if hasCode(err, code) {
					fmt.Print(name, ": ")
				}
			}
			fmt.Println(err)
		} else {
			fmt.Println("OK")
		}
	default:
		log.Fatal("no such verb: ", os.Args[1])
	}
}
