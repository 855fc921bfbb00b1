# Sidekiq: four processes execute each job of two queues once. Also covers delayed, retried and dead jobs, and statistics.
require "sidekiq"
require "sidekiq/api"
require "tempfile"
require "timeout"
Redis.silence_deprecations = true
Redis.sadd_returns_boolean = false
Sidekiq.options[:poll_interval_average] = 1
Sidekiq.logger.level = Logger::FATAL

class Note
  include Sidekiq::Worker
  def perform(what, not_before = 0) = File.write(ENV["TALLY"], "#{what}#{"-early" if Time.now.to_f < not_before}\n", mode: "a")
end

class Fail < Note
  sidekiq_options retry: 1
  sidekiq_retry_in { 1 } # and up to 9 s that Sidekiq adds
  def perform = super("try") && raise("always")
end

unless Sidekiq.server?
  Sidekiq.redis = {url: "redis://#{ARGV[0]}"}
  jobs = Integer(ENV["JOBS"])
  tally = Tempfile.new
  seen = -> { File.read(tally.path).split }
  workers = 4.times.map do |i|
    spawn({"REDIS_URL" => "redis://#{ARGV[i % ARGV.size]}", "TALLY" => tally.path, "APP_ENV" => "production"},
          "sidekiq", "-r", File.expand_path(__FILE__), "-c2", "-t2", "-qcritical", "-qdefault")
  end
  begin
    finished = Timeout.timeout(150) do
      sleep 0.1 until Sidekiq::ProcessSet.new.size == 4
      Fail.perform_async
      Note.perform_in(1, "late", Time.now.to_f + 0.99)
      start = Time.now
      jobs.times { |i| Note.set(queue: i.even? ? "default" : "critical").perform_async(i) }
      sleep 0.01 until seen.().grep(/\d/).size >= jobs
      took = Time.now - start
      puts "#{(jobs / took).round} jobs/s"
      $stdout.flush
      sleep 0.2 until seen.().size >= jobs + 3 && Sidekiq::DeadSet.new.size == 1
      true
    end
  ensure
    workers.each { |pid| Process.kill(finished ? "TERM" : "KILL", pid) }
    Process.waitall
  end
  abort "a job was lost or repeated" unless seen.().sort == [*(0...jobs).map(&:to_s), "late", "try", "try"].sort
  stats = Sidekiq::Stats.new
  got = [stats.processed, stats.failed, stats.enqueued, stats.retry_size, stats.scheduled_size]
  abort "statistics: #{got}" unless got == [jobs + 3, 2, 0, 0, 0]
end
