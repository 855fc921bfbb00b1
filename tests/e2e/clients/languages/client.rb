# Tests redis-rb: client.rb PLAIN_PORTS CLUSTER_PORTS. See languages.py.
require 'json'
require 'redis'

KEYS = 200
LOAD_S = 4
PLAIN, CLUSTERED = ARGV.map { |ports| ports.split(',') }

def equal(got, expected, words)
  abort "FAILED #{words}: expected #{expected.inspect}, got #{got.inspect}" if got != expected
end

def now
  Process.clock_gettime(Process::CLOCK_MONOTONIC)
end

def plain_face(redis, there)
  equal redis.setex('rb:word', 100, 'value'), 'OK', 'SETEX'
  equal there.get('rb:word'), 'value', 'GET through another node'
  equal there.ttl('rb:word').positive?, true, 'TTL'
  equal redis.mset('rb:a', 1, 'rb:b', 2), 'OK', 'MSET'
  equal there.mget('rb:a', 'rb:b', 'rb:c'), ['1', '2', nil], 'MGET'
  equal redis.pipelined { |pipeline| KEYS.times { pipeline.incr('rb:count') } }, (1..KEYS).to_a, 'a pipeline of INCR'
  equal there.scan_each(match: 'rb:*').to_a.uniq.size, 4, 'SCAN'
  equal [redis, there].map { |client| client.set('lock:rb', '1', nx: true) }, [true, false], 'SET NX'
  equal redis.del('lock:rb'), 1, 'DEL'
end

def cluster_mode(client)
  KEYS.times { |i| client.set("rbc:#{i}", i) }
  equal KEYS.times.map { |i| client.get("rbc:#{i}") }, KEYS.times.map(&:to_s), 'GET in cluster mode'
  equal client.scan_each(match: 'rbc:*').to_a.uniq.size, KEYS, 'SCAN in cluster mode'
end

# Keys are set one after the other while a node is killed.
def load(client)
  count = 0
  errors = []
  last = 0
  worst = 0
  finish = now + LOAD_S
  while (start = now) < finish
    begin
      client.set("load:#{count % 100}", 'x')
    rescue Redis::BaseError, SystemCallError => e # redis-rb does not wrap a reset during connect.
      errors << e.message
      last = start - finish + LOAD_S
    end
    count += 1
    worst = [worst, now - start].max
    sleep 0.002
  end
  puts JSON.generate(client: 'redis-rb', count: count, errors: errors, last: last, worst: worst)
end

$stdout.sync = true
cluster = Redis.new(cluster: CLUSTERED.map { |port| "redis://127.0.0.1:#{port}" }, timeout: 10)
plain_face(*PLAIN.first(2).map { |port| Redis.new(port: port, timeout: 10) })
cluster_mode(cluster)
puts "READY Ruby #{RUBY_VERSION}, redis-rb #{Redis::VERSION}"
$stdin.gets
load(cluster)
