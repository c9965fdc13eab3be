//go:build proof

package pgreaders

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// Every way to send several commands has the effect of the same statements in SQL, in one partition and in several.
func TestRedisCommandsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	s := openShop(t, shopTables, "customers, space: db1", "orders, space: db2")
	client := redis.NewClient(&redis.Options{Addr: s.members.Door("resp", 0)})
	defer client.Close()
	// send runs commands that are separated by semicolons. The names i and j stand for a key and one of another partition.
	send := func(form string, i int, commands string) {
		t.Helper()
		pipe, script := client.Pipeline(), ""
		if form == "multi" {
			pipe = client.TxPipeline()
		}
		for command := range strings.SplitSeq(commands, ";") {
			words := strings.Fields(strings.NewReplacer(" i", " "+strconv.Itoa(i), " j", " "+strconv.Itoa(i+50)).Replace(command))
			if script += "redis.call('" + strings.Join(words, "','") + "') "; form != "script" {
				args := make([]any, len(words))
				for n, word := range words {
					args[n] = word
				}
				pipe.Do(t.Context(), args...)
			}
		}
		if form == "script" {
			pipe.Eval(t.Context(), script+"return 1", nil)
		}
		_, err := pipe.Exec(t.Context())
		s.must(err)
	}
	next := 0
	for _, form := range []string{"multi", "script", "pipeline"} {
		for _, other := range []string{"", "; SELECT 1; HINCRBY j n 1"} {
			if form == "pipeline" && other != "" {
				continue // its commands have no order between partitions
			}
			next += 2
			send(form, next, "SELECT 1; HINCRBY i n 1; SELECT 2; HSET i ref 100; SELECT 1; DEL i"+other)
			send(form, next+1, "SELECT 2; DEL i; HSET i ref 100"+other)
		}
	}
	const state = "SELECT (SELECT count(*) FROM customers), count(*), count(code), (SELECT count(*) FROM lines) FROM orders"
	s.expect(state, "(95,100,95,95)")
	s.requireNoLetters()

	send("multi", 20, "SELECT 1; HSET i n 7; SELECT 2; HSET i n 5000")
	send("script", 21, "SELECT 1; HSET i n 7; SELECT 2; HSET i n 5000")
	s.expect("SELECT count(*) FROM customers WHERE n = 7", "(0)")
}
