package main

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

func scriptProbe(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: probe STATUS ADDR PATH")
	}
	ctx, cancel := context.WithTimeout(context.Background(), scriptPatience)
	defer cancel()
	for ; ; time.Sleep(scriptPause) {
		status, body, err := probeOnce(ctx, "http://"+args[1]+args[2])
		if strconv.Itoa(status) == args[0] {
			_, err = ts.Stdout().Write(body)
			ts.Check(err)
			return
		}
		if ctx.Err() != nil {
			ts.Fatalf("status %d, want %s: %s %v", status, args[0], body, err)
		}
	}
}

func probeOnce(ctx context.Context, url string) (status int, body []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, nil, err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, body, err
}
