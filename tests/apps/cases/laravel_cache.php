<?php // Laravel's cache: add has one winner, a lock guards a counter, putMany, and RateLimiter admits exactly 100.
foreach (['Cache', 'Redis'] as $part) require "Illuminate/$part/autoload.php";
use Illuminate\Cache\{RateLimiter, RedisStore, Repository};

function store($i) {
    [$host, $port] = explode(':', $GLOBALS['argv'][1 + $i % ($GLOBALS['argc'] - 1)]);
    $redis = new Illuminate\Redis\RedisManager(null, 'phpredis', ['default' => ['host' => $host, 'port' => (int) $port]]);
    return new Repository(new RedisStore($redis, 'laravel_cache'));
}
function together($work) { // in 4 processes; the sum of what they return, each below 256
    for ($i = 0; $i < 4; $i++) if (!pcntl_fork()) {
        try { exit($work(store($i))); } catch (Throwable $e) { exit(255); }
    }
    for ($codes = []; pcntl_wait($status) > 0;) $codes[] = pcntl_wifexited($status) ? pcntl_wexitstatus($status) : 255;
    return in_array(255, $codes) ? throw new Exception('a process has failed') : array_sum($codes);
}
$checks = [
    'add' => [100, fn() => together(fn($c) => count(array_filter(range(1, 100), fn($k) => $c->add("once$k", 1, 60))))],
    'lock' => [100, function () {
        together(function ($c) {
            for ($i = 0; $i < 25; $i++) $c->lock('lock', 10)->betweenBlockedAttemptsSleepFor(5)
                ->block(8, fn() => $c->put('guarded', $c->get('guarded', 0) + 1, 60));
            return 0;
        });
        return (int) store(0)->get('guarded');
    }],
    'putMany' => [20, function () {
        $data = array_fill_keys(array_map(fn($k) => "many$k", range(1, 20)), 'value');
        store(0)->putMany($data, 60);
        return count(array_filter(store(1)->many(array_keys($data))));
    }],
    'RateLimiter' => [100, function () { // in turns: attempt() is not atomic on Redis either
        $limiters = array_map(fn($i) => new RateLimiter(store($i)), [0, 1, 2]);
        return count(array_filter(range(1, 300), fn($i) => $limiters[$i % 3]->attempt('login', 100, fn() => true, 60)));
    }],
];
[$bad, $start] = [[], microtime(true)];
foreach ($checks as $name => [$want, $check]) try {
    if (($got = $check()) !== $want) $bad[] = "$name: got $got, expected $want";
} catch (Throwable $e) { $bad[] = "$name: " . substr($e->getMessage(), 0, 60); }
echo implode('; ', $bad) ?: sprintf('4 checks in %.2f s', microtime(true) - $start), "\n";
exit($bad ? 1 : 0);
