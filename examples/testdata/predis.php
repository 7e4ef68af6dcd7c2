<?php
// Counts with Predis in Sentinel mode, as the rate limiter of a web framework does: each request has
// a new client, and reads before it writes. Each line of input is a key to increase.
//
// The arguments are the addresses of the nodes.

require 'Predis/Autoloader.php';
Predis\Autoloader::register();
error_reporting(E_ALL & ~E_DEPRECATED);

$nodes = array_map(fn ($address) => "tcp://$address?read_write_timeout=4", array_slice($argv, 1));
while (($line = fgets(STDIN)) !== false) {
    $key = trim($line);
    try {
        $redis = new Predis\Client($nodes, [
            'replication' => 'sentinel', 'service' => 'mymaster',
            'parameters' => ['timeout' => 1, 'read_write_timeout' => 6],
        ]);
        $redis->getConnection()->setRetryLimit(0);
        $before = (int) $redis->get($key);
        $after = $redis->incrby($key, 1);
        echo $after > $before ? $after : "read $before, and increased to $after", "\n";
    } catch (Predis\PredisException $error) {
        echo get_class($error), ': ', $error->getMessage(), "\n";
    }
}
