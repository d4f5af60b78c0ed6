# The Sidekiq application of tests/e2e/queues.py. Run with a number, it adds so many jobs.
require "sidekiq"

Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::WARN
Sidekiq.on(:startup) { warn "worker ready" }

module LogErrorReply
  def initialize(reply)
    warn "error reply: #{reply}"
    super
  end
end
Redis::CommandError.prepend(LogErrorReply)

class Note
  include Sidekiq::Worker

  def perform(number)
    sleep 0.005
    sleep 0.02 while File.size(ENV.fetch("GATE_FILE")) <= number
    File.write(ENV.fetch("DONE_FILE"), "#{number}\n", mode: "a")
  end
end

Note.perform_bulk(Array.new(Integer(ARGV[0])) { |number| [number] }) if $PROGRAM_NAME == __FILE__
