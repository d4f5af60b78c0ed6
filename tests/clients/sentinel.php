<?php
// The phpredis version of sentinel.mjs. Like a web application, it asks a Sentinel and reconnects in each round.
[, $library, $sentinelPassword] = $argv;

function sentinel(int $port, string $password): RedisSentinel {
    if (version_compare(phpversion('redis'), '6', '<')) {
        return new RedisSentinel('127.0.0.1', $port, 30, null, 0, 30, ...array_filter([$password]));
    }
    return new RedisSentinel(array_filter(
        ['host' => '127.0.0.1', 'port' => $port, 'connectTimeout' => 30, 'readTimeout' => 30, 'auth' => $password]));
}

function master(array $ports, string $password): array {
    foreach ($ports as $port) {
        try {
            if ($address = sentinel((int) $port, $password)->getMasterAddrByName('orders')) return $address;
        } catch (RedisException) {
            continue;
        }
    }
    throw new RedisException('no Sentinel knows a master');
}

while (true) {
    try {
        [$host, $port] = master(array_slice($argv, 3), $sentinelPassword);
        $redis = new Redis();
        $redis->connect($host, (int) $port);
        $redis->auth('sesame');
        echo $redis->incr($library) ? 'ok' : $redis->getLastError(), "\n";
    } catch (RedisException $error) {
        echo $error->getMessage(), "\n";
    }
    usleep(20000);
}
