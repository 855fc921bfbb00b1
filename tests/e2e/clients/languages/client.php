<?php
// Tests phpredis and Predis: client.php PLAIN_PORTS CLUSTER_PORTS. See languages.py.
error_reporting(E_ALL & ~E_DEPRECATED); // Predis 1.1 is older than this PHP.
require 'Predis/Autoloader.php';
Predis\Autoloader::register();

const KEYS = 200;
const LOAD_S = 4;

[$plain, $clustered] = [explode(',', $argv[1]), explode(',', $argv[2])];

function equal($got, $expected, $words)
{
    if ($got !== $expected) {
        exit("FAILED $words: expected " . json_encode($expected) . ', got ' . json_encode($got) . "\n");
    }
}

function texts($from, $to)
{
    return array_map('strval', range($from, $to));
}

function extension_on_the_plain_face($port, $other)
{
    $redis = new Redis();
    $redis->connect('127.0.0.1', $port);
    $there = new Redis();
    $there->connect('127.0.0.1', $other);
    equal($redis->setex('php:word', 100, 'value'), true, 'SETEX');
    equal($there->get('php:word'), 'value', 'GET through another node');
    equal($there->ttl('php:word') > 0, true, 'TTL');
    equal($redis->mset(['php:a' => '1', 'php:b' => '2']), true, 'MSET');
    equal($there->mget(['php:a', 'php:b', 'php:c']), ['1', '2', false], 'MGET');
    $pipeline = $redis->pipeline();
    for ($i = 0; $i < KEYS; $i++) {
        $pipeline->incr('php:count');
    }
    equal($pipeline->exec(), range(1, KEYS), 'a pipeline of INCR');
    $there->setOption(Redis::OPT_SCAN, Redis::SCAN_RETRY);
    $found = [];
    for ($cursor = null; $keys = $there->scan($cursor, 'php:*');) {
        $found = array_merge($found, $keys);
    }
    equal(count(array_unique($found)), 4, 'SCAN');
    equal($redis->set('lock:php', '1', ['nx']), true, 'SET NX');
    equal($redis->set('lock:php', '2', ['nx']), false, 'SET NX of an existing key');
    equal($redis->multi()->get('lock:php')->del('lock:php')->exec(), ['1', 1], 'MULTI');
}

function cluster_mode($name, $client)
{
    for ($i = 0; $i < KEYS; $i++) {
        $client->set("$name:$i", "$i");
    }
    $got = array_map(fn ($i) => $client->get("$name:$i"), range(0, KEYS - 1));
    equal($got, texts(0, KEYS - 1), "$name: GET in cluster mode");
    equal($client->del("{{$name}}:1", "{{$name}}:2"), 0, "$name: DEL of two keys with one tag");
}

// Keys are set one after the other while a node is killed.
function load($name, $client)
{
    [$count, $errors, $worst, $last, $end] = [0, [], 0, 0, microtime(true) + LOAD_S];
    while (($begin = microtime(true)) < $end) {
        $failed = count($errors);
        try {
            if (!$client->set('load:' . $count++ % 100, 'x')) {
                $errors[] = $client->getLastError();
            }
        } catch (Exception $problem) {
            $errors[] = $problem->getMessage();
        }
        $last = count($errors) > $failed ? $begin - $end + LOAD_S : $last;
        $worst = max($worst, microtime(true) - $begin);
        usleep(2000);
    }
    echo json_encode(['client' => $name, 'count' => $count, 'errors' => $errors, 'last' => $last, 'worst' => $worst]), "\n";
}

$seeds = array_map(fn ($port) => "127.0.0.1:$port", $clustered);
$extension = new RedisCluster(null, $seeds, 10, 10);
extension_on_the_plain_face($plain[0], $plain[1]);
cluster_mode('phpredis', $extension);
cluster_mode('predis', new Predis\Client(array_map(fn ($seed) => "tcp://$seed", $seeds), ['cluster' => 'redis']));
echo 'READY PHP ', PHP_VERSION, ', phpredis ', phpversion('redis'), ', Predis ', Predis\Client::VERSION, "\n";
fgets(STDIN);
load('phpredis', $extension);
