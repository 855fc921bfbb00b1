<?php // Laravel's queue: 500 jobs, 4 workers, each once; delayed and retried jobs, and one whose worker has died.
foreach (['Queue', 'Redis', 'Events'] as $part) require "Illuminate/$part/autoload.php";
use Illuminate\Queue\{Capsule\Manager, Worker, WorkerOptions};

class Note { function fire($job, $what) {
    file_put_contents($GLOBALS['tally'], "$what\n", FILE_APPEND);
    if ($what === 'flaky' && $job->attempts() < 3) throw new DomainException('not yet');
    $job->delete();
} }
class Errors implements Illuminate\Contracts\Debug\ExceptionHandler {
    function report(Throwable $e) { if (!$e instanceof DomainException) echo 'worker: ', $e->getMessage(), "\n"; }
    function shouldReport(Throwable $e) { return true; }
    function render($request, Throwable $e) {}
    function renderForConsole($output, Throwable $e) {}
}
function queues($node) {
    [$host, $port] = explode(':', $node);
    $app = ($capsule = new Manager)->getContainer();
    $app['redis'] = new Illuminate\Redis\RedisManager($app, 'phpredis', ['default' => ['host' => $host, 'port' => (int) $port]]);
    $capsule->addConnection(['driver' => 'redis', 'queue' => 'default', 'retry_after' => 4, 'block_for' => 1]);
    return $capsule->getQueueManager();
}
function check($ok, $what) { if (!$ok) { echo "$what\n"; exit(1); } }
function until($n) {
    while (count($seen = file($GLOBALS['tally'], FILE_IGNORE_NEW_LINES)) < $n) {
        check(microtime(true) < $_SERVER['REQUEST_TIME_FLOAT'] + 150, count($seen) . " of $n jobs after 150 s");
        usleep(5000);
    }
    return $seen;
}
$tally = tempnam(sys_get_temp_dir(), 'tally');
[$queue, $others] = [queues($argv[1])->connection(), array_slice($argv, 2) ?: [$argv[1]]]; // no worker at the producer's node
$queue->push('Note', 'orphan');
check($queue->pop(), 'the job that was pushed is not there'); // and never finished: as if its worker had died
for ($i = 0; $i < 4; $i++) if (!$workers[] = pcntl_fork()) {
    $worker = new Worker(queues($others[$i % count($others)]), new Illuminate\Events\Dispatcher, new Errors, fn() => false);
    exit($worker->daemon('default', 'default', new WorkerOptions(backoff: 1, sleep: 0, maxTries: 3)));
}
register_shutdown_function(function () use ($workers, $tally) {
    foreach ($workers as $pid) { posix_kill($pid, SIGKILL); pcntl_waitpid($pid, $status); }
    unlink($tally);
});
$start = microtime(true);
for ($i = 0; $i < 500; $i++) $queue->push('Note', "job$i");
until(500);
$rate = 500 / (microtime(true) - $start);
$queue->later(3, 'Note', 'late');
$queue->bulk(['Note', 'Note'], 'bulk');
$queue->push('Note', 'flaky');
usleep(1000000);
check(!in_array('late', until(0)), 'the delayed job ran early');
until(507);
usleep(500000);
$want = [...array_map(fn($i) => "job$i", range(0, 499)), 'orphan', 'late', 'bulk', 'bulk', 'flaky', 'flaky', 'flaky'];
check(array_count_values(until(0)) == array_count_values($want), 'a job was lost or repeated');
check($queue->size() === 0, 'jobs are left');
printf("%d jobs/s\n", $rate);
