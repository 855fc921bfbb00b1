# A Sidekiq producer or worker; see tests/apps/kill.py.
ENV["REDIS_URL"] = "redis://#{ENV["NODE"]}"
require "sidekiq"
Redis.silence_deprecations = true
Redis.sadd_returns_boolean = false

class Note
  include Sidekiq::Worker
  def perform(job) = File.write(ENV["TALLY"], "#{job}\n", mode: "a")
end

if Sidekiq.server?
  Sidekiq.logger.level = Logger::WARN
elsif ARGV[0] == "work"
  exec({"APP_ENV" => "production"}, "sidekiq", "--require", File.expand_path(__FILE__), "--concurrency", "2")
else
  $stdout.sync = true
  $stdin.each_line(chomp: true) do |job|
    Note.perform_async(job)
    puts job
  end
end
