<?php // Symfony Messenger, a stream with a consumer group: 500 messages, 4 consumers, each once; a delayed one; and one
// whose consumer has died is claimed by another.
foreach (['Messenger', 'Messenger/Bridge/Redis'] as $part) require_once "Symfony/Component/$part/autoload.php";
use Symfony\Component\Messenger\{Envelope, MessageBus, Worker, Stamp\DelayStamp, Handler\HandlersLocator, Middleware\HandleMessageMiddleware};
use Symfony\Component\Messenger\Bridge\Redis\Transport\{Connection, RedisTransport};

class Note { function __construct(public string $what, public float $notBefore = 0) {} }
function transport($node, $consumer) {
    return new RedisTransport(Connection::fromDsn("redis://$node/messages/symfony/$consumer",
        ['delete_after_ack' => true, 'redeliver_timeout' => 4, 'claim_interval' => 500]));
}
function check($ok, $what) { if (!$ok) { echo "$what\n"; exit(1); } }
function until($n) {
    while (count($seen = file($GLOBALS['tally'], FILE_IGNORE_NEW_LINES)) < $n) {
        check(microtime(true) < $_SERVER['REQUEST_TIME_FLOAT'] + 150, count($seen) . " of $n messages after 150 s");
        usleep(5000);
    }
    return $seen;
}
[$sender, $others] = [transport($argv[1], 'dead'), array_slice($argv, 2) ?: [$argv[1]]]; // no worker at the sender's node
$sender->send(new Envelope(new Note('orphan')));
check(count($sender->get()) === 1, 'the message that was sent is not there'); // and never acknowledged
$tally = tempnam(sys_get_temp_dir(), 'tally');
for ($i = 0; $i < 4; $i++) if (!$workers[] = pcntl_fork()) {
    $handle = fn(Note $n) => file_put_contents($tally, $n->what . (microtime(true) < $n->notBefore ? " early\n" : "\n"), FILE_APPEND);
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Note::class => [$handle]]))]);
    exit((new Worker(['redis' => transport($others[$i % count($others)], "worker$i")], $bus))->run(['sleep' => 20000]));
}
register_shutdown_function(function () use ($workers, $tally) {
    foreach ($workers as $pid) { posix_kill($pid, SIGKILL); pcntl_waitpid($pid, $status); }
    unlink($tally);
});
$start = microtime(true);
for ($i = 0; $i < 500; $i++) $sender->send(new Envelope(new Note("job$i")));
until(500);
$rate = 500 / (microtime(true) - $start);
$sender->send(new Envelope(new Note('late', microtime(true) + 0.99), [new DelayStamp(1000)]));
until(502);
usleep(500000);
$want = [...array_map(fn($i) => "job$i", range(0, 499)), 'orphan', 'late'];
check(array_count_values(until(0)) == array_count_values($want), 'a message was lost or repeated');
printf("%d jobs/s\n", $rate);
