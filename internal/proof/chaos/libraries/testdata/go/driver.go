// Command driver uses the Go libraries. The package comment of libraries describes the arguments.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

const patience = time.Minute

var ctx = context.Background()

func main() {
	log.SetFlags(log.Lshortfile)
	map[string]func(address string){
		"redsync": useRedsync, "redis-rate": useRedisRate, "rueidis": useRueidis, "asynq": useAsynq, "go-redis-sentinel": useSentinel,
	}[os.Args[1]](os.Args[2])
}

func check(ok bool, what ...any) {
	if !ok {
		_ = log.Output(2, fmt.Sprintln(what...))
		os.Exit(1)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func await(what string, holds func() bool) {
	for end := time.Now().Add(patience); !holds(); time.Sleep(20 * time.Millisecond) {
		check(time.Now().Before(end), "timed out:", what)
	}
}

func useRedsync(address string) {
	locks := redsync.New(goredis.NewPool(redis.NewClient(&redis.Options{Addr: address})))
	lock, rival := locks.NewMutex("redsync"), locks.NewMutex("redsync")
	check(lock.Lock() == nil && rival.TryLock() != nil, "only one gets the lock")
	check(must(lock.Extend()) && must(lock.Unlock()), "extend and unlock")
	check(rival.Lock() == nil && must(rival.Unlock()), "the rival gets the lock")
}

func useRedisRate(address string) {
	limiter := redis_rate.NewLimiter(redis.NewClient(&redis.Options{Addr: address}))
	for i := range 4 {
		r := must(limiter.Allow(ctx, "ann", redis_rate.PerHour(3)))
		check((r.Allowed == 1) == (i < 3) && (r.RetryAfter > time.Minute) == (i == 3), i, r)
	}
}

// useRueidis checks that a cached value is served locally until another client changes it.
func useRueidis(address string) {
	options := rueidis.ClientOption{InitAddress: []string{address}}
	c, writer := must(rueidis.NewClient(options)), redis.NewClient(&redis.Options{Addr: address})
	get := func() rueidis.RedisResult { return c.DoCache(ctx, c.B().Get().Key("cached").Cache(), time.Hour) }
	for _, value := range []string{"old", "new"} {
		must(writer.Set(ctx, "cached", value, 0).Result())
		await("the value is cached", func() bool {
			r := get()
			return must(r.ToString()) == value && r.IsCacheHit()
		})
	}
	useRueidisLock(options)
}

func useRueidisLock(options rueidis.ClientOption) {
	// By default an attempt may take 20 ms, which a busy machine exceeds. The locker then waits for ever.
	locker := must(rueidislock.NewLocker(rueidislock.LockerOption{ClientOption: options, TryNextAfter: 2 * time.Second}))
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for range 2 {
		_, unlock, err := locker.WithContext(ctx, "rueidis")
		check(err == nil, err)
		unlock()
	}
}

func useSentinel(addresses string) {
	options := redis.FailoverOptions{MasterName: "orders", SentinelAddrs: strings.Split(addresses, ",")}
	master, mode := redis.NewFailoverClient(&options), os.Args[3:]
	if len(mode) == 0 {
		must(master.Set(ctx, "go-sentinel", "value", 0).Result())
		replicas := options
		replicas.ReplicaOnly = true
		check(must(redis.NewFailoverClient(&replicas).Get(ctx, "go-sentinel").Result()) == "value", "the read from a replica")
		return
	}
	for n := must(strconv.Atoi(mode[1])); n < must(strconv.Atoi(mode[2])); n++ {
		if err := master.Set(ctx, "go-redis-sentinel:"+strconv.Itoa(n), n, 0).Err(); err != nil {
			fmt.Println("error", strconv.Quote(err.Error()))
			time.Sleep(100 * time.Millisecond)
		} else {
			fmt.Println("ack", n)
		}
	}
}

func useAsynq(address string) {
	options := asynq.RedisClientOpt{Addr: address}
	client := asynq.NewClient(options)
	switch mode := os.Args[3:]; {
	case len(mode) == 0:
		asynqRound(options, client)
	case mode[0] == "work":
		err := asynq.NewServer(options, asynq.Config{Concurrency: 16}).Run(asynq.HandlerFunc(func(_ context.Context, t *asynq.Task) error {
			fmt.Println("done", string(t.Payload()))
			return nil
		}))
		check(err == nil, err)
	default:
		for n := must(strconv.Atoi(mode[1])); n < must(strconv.Atoi(mode[2])); n++ {
			if _, err := client.Enqueue(asynq.NewTask("report", []byte(strconv.Itoa(n)))); err != nil {
				fmt.Println("error", err)
				time.Sleep(100 * time.Millisecond)
			} else {
				fmt.Println("ack", n)
			}
		}
	}
}

func asynqRound(options asynq.RedisClientOpt, client *asynq.Client) {
	must(client.Enqueue(asynq.NewTask("plain", nil), asynq.Unique(time.Hour), asynq.Retention(time.Hour)))
	_, err := client.Enqueue(asynq.NewTask("plain", nil), asynq.Unique(time.Hour))
	check(errors.Is(err, asynq.ErrDuplicateTask), err)
	delayed := must(client.Enqueue(asynq.NewTask("delayed", nil), asynq.ProcessIn(time.Second), asynq.Retention(time.Hour)))
	must(client.Enqueue(asynq.NewTask("failing", nil), asynq.MaxRetry(0)))
	server := asynq.NewServer(options, asynq.Config{})
	err = server.Start(asynq.HandlerFunc(func(_ context.Context, t *asynq.Task) error {
		if t.Type() == "failing" {
			return errors.New("this task fails")
		}
		_, err := t.ResultWriter().Write([]byte("result"))
		return err
	}))
	check(err == nil, err)
	defer server.Shutdown()
	inspector := asynq.NewInspector(options)
	await("two tasks complete and one is archived", func() bool {
		info := must(inspector.GetQueueInfo("default"))
		return info.Completed == 2 && info.Archived == 1
	})
	check(string(must(inspector.GetTaskInfo("default", delayed.ID)).Result) == "result", "the result")
	check(len(must(inspector.Servers())) == 1, "the heartbeat")
}
