// This proxy holds each HTTP/1.1 request back, as the way to a distant store would. The kernel
// splices the bodies and the answers, so it limits no bandwidth and takes little CPU time.
//
//	delay UPSTREAM 50ms          prints the address at which it listens
//	delay UPSTREAM 50ms cache    also repeats the answers to gets of segments from its memory
//
// A distant store takes no CPU time from the cluster. With the cache, this one takes little.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// The whole answers to gets, by path and range. No object ever changes.
var answers sync.Map

func main() {
	delay, err := time.ParseDuration(os.Args[2])
	must(err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	fmt.Println(listener.Addr())
	for {
		client, err := listener.Accept()
		must(err)
		go relay(client, os.Args[1], delay, len(os.Args) > 3)
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func relay(client net.Conn, upstream string, delay time.Duration, caches bool) {
	defer client.Close()
	server, err := net.Dial("tcp", upstream)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		io.Copy(client, server)
		client.Close()
	}()
	requests := bufio.NewReader(client)
	for {
		head, length, err := readHead(requests)
		if err != nil {
			return
		}
		time.Sleep(delay)
		if caches {
			if answer := cached(head, upstream); answer != nil {
				client.Write(answer)
				continue
			}
		}
		// Only what the reader has not buffered yet can be spliced.
		early := make([]byte, min(length, int64(requests.Buffered())))
		io.ReadFull(requests, early)
		if _, err = server.Write(append(head, early...)); err != nil {
			return
		}
		if _, err = io.CopyN(server, client, length-int64(len(early))); err != nil {
			return
		}
	}
}

// cached returns the store's answer if the request gets a part of a segment, and succeeds.
func cached(head []byte, upstream string) []byte {
	request, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(head)))
	if err != nil || request.Method != "GET" || !strings.Contains(request.URL.Path, "/segments/") {
		return nil
	}
	key := request.URL.Path + request.Header.Get("Range")
	if answer, found := answers.Load(key); found {
		return answer.([]byte)
	}
	server, err := net.Dial("tcp", upstream)
	if err != nil {
		return nil
	}
	defer server.Close()
	server.Write(head)
	var answer bytes.Buffer
	response, err := http.ReadResponse(bufio.NewReader(server), request)
	if err != nil || response.StatusCode != http.StatusPartialContent {
		return nil
	}
	if response.Write(&answer) != nil {
		return nil
	}
	answers.Store(key, answer.Bytes())
	return answer.Bytes()
}

// readHead returns the head of the next request, and the length of its body.
func readHead(requests *bufio.Reader) (head []byte, length int64, err error) {
	for line := ""; line != "\r\n"; {
		if line, err = requests.ReadString('\n'); err != nil {
			return
		}
		head = append(head, line...)
		switch name, value, _ := strings.Cut(strings.ToLower(line), ":"); name {
		case "content-length":
			length, err = strconv.ParseInt(strings.TrimSpace(value), 10, 64)
			must(err)
		case "transfer-encoding":
			log.Fatal("a request has no length, so this proxy cannot find its end")
		}
	}
	return
}
