<?php
// The Predis version of sentinel.mjs, with default options. It uses two clients. One stays connected, as in a queue
// worker. The other is created in each round and begins with a read, as in a web application.
require 'Predis/Autoloader.php';
Predis\Autoloader::register();
[, $library] = $argv;

function connect(array $ports): Predis\Client {
    // Raise the timeout for connecting to a Sentinel. Predis's default of 0.1 s is too short on a busy machine.
    return new Predis\Client(
        array_map(fn($port) => "tcp://127.0.0.1:$port?timeout=30", $ports),
        ['replication' => 'sentinel', 'service' => 'orders', 'parameters' => ['password' => 'sesame']]);
}

$ports = array_slice($argv, 3);
$lasting = connect($ports);
while (true) {
    try {
        $written = $lasting->incr($library);
        $read = connect($ports)->get($library);
        echo $read !== null && $lasting->get($library) >= $written ? 'ok' : "read $read after $written", "\n";
    } catch (Predis\PredisException $error) {
        echo $error->getMessage(), "\n";
        $lasting = connect($ports);
    }
    usleep(20000);
}
