<?php
// phpredis over TLS. Arguments: PORT CERTIFICATE KEY CA. Prints what it got as JSON.
[, $port, $cert, $key, $ca] = $argv;
$redis = new Redis();
$redis->connect('tls://localhost', (int) $port, 30, null, 0, 30,
                ['stream' => ['cafile' => $ca, 'local_cert' => $cert, 'local_pk' => $key]]);
$large = random_bytes(1 << 20);
echo json_encode([
    $redis->set('large', $large) && $redis->get('large') === $large,
    $redis->multi()->incr('n')->incr('n')->exec(),
    $redis->pipeline()->rPush('list', 'a')->blPop(['list'], 1)->exec(),
]);
