# The Sidekiq application of tests/e2e/queues.py. With a number N as its argument, this script adds N jobs. With "-", it
# adds a job for each input line "NUMBER KIND", and prints the number once the job is added.
require "set"
require "sidekiq"

# Sidekiq 6 talks through the gem redis, Sidekiq 7 through redis-client.
CLIENT = Sidekiq::VERSION.to_i < 7 ? Redis : RedisClient
CLIENT.silence_deprecations = true if CLIENT.respond_to?(:silence_deprecations=)
Sidekiq.logger.level = Logger::WARN
Sidekiq.configure_server do |config|
  config.on(:startup) { warn "worker ready" }
  (config.respond_to?(:[]=) ? config : config.options)[:poll_interval_average] = ENV["POLL_S"]&.to_f
end

module LogErrorReply
  def initialize(reply, *)
    warn "error reply: #{reply}"
    super
  end
end
CLIENT::CommandError.prepend(LogErrorReply)

# Records the jobs that the library sends again on a new connection.
module RecordRepeats
  SENT = Set.new

  def write(command)
    record_repeat(command)
    super
  end

  def write_multi(commands)
    commands.each { |command| record_repeat(command) }
    super
  end

  def record_repeat(command)
    text = command.join(" ")
    number = text[/"args":\[(\d+)/, 1]
    return if number.nil? || SENT.add?(text)

    File.write(File.join(File.dirname(ENV.fetch("DONE_FILE")), "repeated"), "#{number}\n", mode: "a")
  end
end
(CLIENT.name == "Redis" ? Redis::Client : RedisClient::RubyConnection).prepend(RecordRepeats)

class Note
  include Sidekiq::Worker

  def perform(number)
    sleep 0.005
    sleep 0.02 while File.size(ENV.fetch("GATE_FILE")) <= number
    File.write(ENV.fetch("DONE_FILE"), "#{number}\n", mode: "a")
  end
end

return unless $PROGRAM_NAME == __FILE__

if ARGV[0] == "-"
  $stdout.sync = true
  $stdin.each_line do |line|
    number, kind = line.split
    Note.perform_in(kind == "scheduled" ? 0.3 : 0, Integer(number))
    puts number
  end
else
  Note.perform_bulk(Array.new(Integer(ARGV[0])) { |number| [number] })
end
