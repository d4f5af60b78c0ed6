<?php
// The Laravel application of tests/e2e/queues.py:
//   php laravel_queue.php add N | work
require 'Illuminate/Events/autoload.php';
require 'Illuminate/Queue/autoload.php';

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\{Capsule\Manager, Worker, WorkerOptions};
use Illuminate\Redis\RedisManager;

class Note
{
    public function fire($job, $number)
    {
        do {
            usleep(10000);
            clearstatcache();
        } while (filesize(getenv('GATE_FILE')) <= $number);
        file_put_contents(getenv('DONE_FILE'), "$number\n", FILE_APPEND);
        $job->delete();
    }
}

class LogErrors implements ExceptionHandler
{
    public function report(Throwable $error) { echo "error reply: {$error->getMessage()}\n"; }
    public function shouldReport(Throwable $error) { return true; }
    public function render($request, Throwable $error) {}
    public function renderForConsole($output, Throwable $error) {}
}

$name = getenv('QUEUE_TAG') . 'default';
$queues = new Manager();
$app = $queues->getContainer();
$app->instance('redis', new RedisManager($app, 'phpredis', ['default' => ['url' => getenv('REDIS_URL')]]));
$queues->addConnection(['driver' => 'redis', 'queue' => $name, 'retry_after' => 600, 'block_for' => 1]);

if ($argv[1] === 'work') {
    echo "worker ready\n";
    $worker = new Worker($queues->getQueueManager(), new Dispatcher($app), new LogErrors(), fn () => false);
    exit($worker->daemon('default', $name, new WorkerOptions(timeout: 600, sleep: 0)));
}
for ($number = 0; $number < $argv[2]; $number++) {
    $queues->getConnection()->push(Note::class, $number);
}
