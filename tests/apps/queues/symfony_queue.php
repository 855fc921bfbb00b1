<?php // A producer or worker of Symfony Messenger; see tests/apps/kill.py.
foreach (['Messenger', 'Messenger/Bridge/Redis'] as $part) require_once "Symfony/Component/$part/autoload.php";
use Symfony\Component\Messenger\{Envelope, MessageBus, Worker, Handler\HandlersLocator, Middleware\HandleMessageMiddleware};
use Symfony\Component\Messenger\Bridge\Redis\Transport\{Connection, RedisTransport};

class Note {
    function __construct(public string $id) {}
}

$transport = new RedisTransport(Connection::fromDsn('redis://' . getenv('NODE') . '/messages/symfony/worker' . getmypid(),
    ['delete_after_ack' => true, 'redeliver_timeout' => 4, 'claim_interval' => 500]));

if ($argv[1] === 'work') {
    $handle = fn(Note $note) => file_put_contents(getenv('TALLY'), "$note->id\n", FILE_APPEND);
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Note::class => [$handle]]))]);
    (new Worker(['redis' => $transport], $bus))->run(['sleep' => 20000]);
} else {
    while ($line = fgets(STDIN)) {
        $transport->send(new Envelope(new Note(trim($line))));
        echo $line;
    }
}
