<?php // A producer or worker of Laravel's queue; see tests/apps/kill.py.
foreach (['Queue', 'Redis', 'Events'] as $part) require "Illuminate/$part/autoload.php";
use Illuminate\Queue\{Capsule\Manager, Worker, WorkerOptions};

class Note {
    function fire($job, $id) {
        file_put_contents(getenv('TALLY'), "$id\n", FILE_APPEND);
        $job->delete();
    }
}

class ExitOnError implements Illuminate\Contracts\Debug\ExceptionHandler {
    function report(Throwable $error) { exit($error->getMessage() . "\n"); }
    function shouldReport(Throwable $error) { return true; }
    function render($request, Throwable $error) {}
    function renderForConsole($output, Throwable $error) {}
}

[$host, $port] = explode(':', getenv('NODE'));
$capsule = new Manager;
$app = $capsule->getContainer();
$app['redis'] = new Illuminate\Redis\RedisManager($app, 'phpredis', ['default' => ['host' => $host, 'port' => (int) $port]]);
$capsule->addConnection(['driver' => 'redis', 'queue' => 'default', 'retry_after' => 4, 'block_for' => 1]);
$queues = $capsule->getQueueManager();

if ($argv[1] === 'work') {
    $worker = new Worker($queues, new Illuminate\Events\Dispatcher, new ExitOnError, fn() => false);
    $worker->daemon('default', 'default', new WorkerOptions(sleep: 0, maxTries: 10));
} else {
    while ($line = fgets(STDIN)) {
        $queues->connection()->push('Note', trim($line));
        echo $line;
    }
}
