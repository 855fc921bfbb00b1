# Rack::Attack's throttle: each of 100 addresses sends requests to six processes at once, and exactly three are admitted.
require "rack"
require "redis"
require "rack/attack"
Redis.silence_deprecations = true
Rack::Attack.throttle("by address", limit: 3, period: 10**9, &:ip)
site = Rack::MockRequest.new(Rack::Attack.new(->(_) { [200, {}, ["hello"]] }))

start = Time.now + 0.5
pipes = 6.times.map do |i|
  reader, writer = IO.pipe
  fork do
    Rack::Attack.cache.store = Redis.new(url: "redis://#{ARGV[i % ARGV.size]}", timeout: 60)
    100.times do |a|
      sleep [start + a * 0.02 - Time.now, 0].max
      writer.puts site.get("/", "REMOTE_ADDR" => "192.0.2.#{a}").ok? ? 1 : 0
    end
  end
  writer.close
  reader
end
counts = pipes.map { |reader| reader.read.split.map(&:to_i) }
abort "a server has failed" unless Process.waitall.all? { |_, status| status.success? }
admitted = counts.transpose.map(&:sum)
abort "admitted #{admitted.sum}, not 300; up to #{admitted.max} of one address, not 3" unless admitted == [3] * 100
puts "300 of 600 admitted"
