# The version of sentinel.mjs for Ruby's redis gem. It finds Redis through Sentinels, writes and reads in an endless
# loop, and prints "ok" or the error for each round.
require "redis"

library, sentinel_password, *ports = ARGV
sentinels = ports.map { |port| {host: "127.0.0.1", port: port.to_i, password: (sentinel_password unless sentinel_password.empty?)} }
name = Redis::VERSION.to_i < 5 ? {url: "redis://orders"} : {name: "orders"}
redis = Redis.new(**name, sentinels: sentinels, password: "sesame", timeout: 30)
$stdout.sync = true
loop do
  begin
    redis.incr(library)
    redis.get(library)
    puts "ok"
  rescue Redis::BaseError => error
    puts error.inspect
  end
  sleep 0.02
end
