# Uses Sidekiq. The package comment of libraries describes the arguments. Sidekiq's own process loads this
# file too, for the classes of the jobs.

require "sidekiq"
require "sidekiq/api"
require "timeout"

$stdout.sync = true
Redis.silence_deprecations = true

class Report
  include Sidekiq::Worker

  def perform(n) = $stdout.write("done #{n}\n")
end

class Count
  include Sidekiq::Worker

  def perform(n) = Sidekiq.redis { |redis| redis.incrby("sidekiq-sum", n) }
end

class Fail
  include Sidekiq::Worker
  sidekiq_retry_in { 3600 }

  def perform = raise("this job fails")
end

def await
  Timeout.timeout(90) { sleep 0.1 until yield }
end

def round(worker)
  pid = spawn(*worker, out: :err)
  Count.perform_async(1)
  Count.perform_in(0.5, 2)
  Fail.perform_async
  await { Sidekiq.redis { |redis| redis.get("sidekiq-sum") } == "3" }
  await { Sidekiq::RetrySet.new.size == 1 && Sidekiq::ProcessSet.new.size == 1 }
  await { Sidekiq::Stats.new.then { |stats| [stats.processed, stats.failed, stats.enqueued] == [3, 1, 0] } }
ensure
  Process.kill("TERM", pid)
  Process.wait(pid)
end

def produce(jobs)
  jobs.each do |n|
    Report.perform_async(n)
    puts "ack #{n}"
  rescue Redis::BaseError => e
    puts "error #{e.message}"
    sleep 0.1
  end
end

if $PROGRAM_NAME == __FILE__
  _, address, mode, from, to = ARGV
  ENV["REDIS_URL"] = "redis://#{address}/0"
  worker = ["sidekiq", "--require", __FILE__]
  case mode
  when "work" then exec(*worker, "--concurrency", "16")
  when "produce" then produce(from.to_i...to.to_i)
  else round(worker)
  end
end
