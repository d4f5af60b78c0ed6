#include "proxy/backup/jobs.h"

#include <unistd.h>

#include <chrono>
#include <system_error>
#include <thread>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/base/no_thread.h"
#include "proxy/group/redis/blocking_socket.h"
#include "session/own_command.h"

namespace azimuth::backup {
namespace {

constexpr const char* kLoginAdvice =
    "put a password in the environment variable REDISCLI_AUTH, and name its user by --user";

// Reads the client's request and runs the job. Returns the final message to send to the client,
// which is "done" or "failed" with a text.
Command run_job(Conversation& client, const std::string& peer, const Surroundings& around,
                const std::stop_token& stop) {
  const Command request = client.hear();
  const bool restores = request[0] == "restore", leaves = request[0] == "leave";
  const bool settles = request[0] == "conflicts";
  const Job job{around, client, stop, request[1], request[2]};
  const std::string user = job.username.empty() ? "default" : job.username;
  try {
    if (leaves) {
      log_info("admin_command", {{"addr", peer}, {"command", "leave"}, {"subject", user}});
      return {"done", leave_cluster(job)};
    }
    if (settles) {
      const std::string done = settle_conflicts(job);
      log_info("conflicts_settled", {{"client", peer}, {"user", user}, {"text", done}});
      return {"done", done};
    }
    if (!restores && request[0] != "backup") throw Failure("this node knows no such request");
    const std::string done =
        restores ? take_restore(job) : send_backup(job, request[3] == "from-primary");
    log_info(restores ? "restore_done" : "backup_done",
             {{"client", peer}, {"user", user}, {"text", done}});
    return {"done", done};
  } catch (const std::exception& failure) {
    const std::string why = stop.stop_requested() ? "the node is stopping" : failure.what();
    log_warning(leaves     ? "leave_failed"
                : settles  ? "conflicts_not_settled"
                : restores ? "restore_failed"
                           : "backup_failed",
                {{"client", peer}, {"user", user}, {"reason", why}});
    return {"failed", why};
  }
}

void serve_client(int fd, const std::string& peer, const Surroundings& around,
                  const std::stop_token& stop) {
  try {
    BlockingSocket socket("the client", stop, adopter_of(fd), kLongPatience);
    Conversation client(socket, "the client has left");
    const Command last = run_job(client, peer, around, stop);
    client.say(last);
    // Only the client knows whether the backup was stored intact, and confirms that with "kept".
    if (last[0] == "done" && client.hear()[0] == "kept") around.on_backup_kept();
    // Discard input until the client closes the connection. Closing with unread input would reset
    // the connection, and the last message could be lost.
    for (;;) socket.receive();
  } catch (const std::exception&) {
    return;  // the client has closed the connection, or the node is stopping
  }
}

}  // namespace

merge::Redis Job::connect_as_operator(const Way& way, Duration patience) const {
  merge::Redis redis(blocking_server("the Redis of " + way.name, stop, way.open, patience));
  if (username.empty() && password.empty()) return redis;
  if (const merge::Reply reply = redis.reply_to(auth_words(username, password)); reply.error) {
    throw Failure("Redis refuses the login in --user and REDISCLI_AUTH, or in the settings: " +
                  reply.text.value_or(""));
  }
  return redis;
}

merge::Redis Job::connect_as_azimuth(const Way& way, Duration patience) const {
  return merge::Redis(blocking_server("the Redis of " + way.name, stop, way.open, patience,
                                      around.username, around.password));
}

// REPLICAOF with an invalid port tests the operator's permission without changing anything, because
// Redis checks the ACL before it parses the port.
void Job::check_operator(const Way& way, const char* what) const {
  merge::Redis redis = connect_as_operator(way, seconds(15));
  const std::string error = redis.reply_to({"REPLICAOF", "127.0.0.1", "no-port"}).text.value_or("");
  check_permission(error, what, "+replicaof");
  if (error.starts_with("ERR Invalid master port") || error.starts_with("ERR value is not")) return;
  throw Failure("the Redis of " + way.name + " says: " + error);
}

void Job::pause() const {
  if (stop.stop_requested()) throw Failure("the node is stopping");
  std::this_thread::sleep_for(std::chrono::milliseconds(10));
}

void Job::follow_step(const std::string& name, StepMeter& meter, const StepSample& sample) const {
  meter.on_sample(clock_now(), sample);
  const LongStep step = meter.step(clock_now());
  if (step.stalled_s != 0) throw Failure(name + " is " + step.text());
  if (step.moves()) client.report(name + " is " + step.activity(), step.percent);
}

OperationResult Job::operate(const std::function<void(Group&, const Operations::Answer&)>& start,
                             const char* step) const {
  const auto promise = std::make_shared<std::promise<OperationResult>>();
  std::future<OperationResult> result = promise->get_future();
  around.post([start, promise](Group& group) {
    start(group, [promise](const OperationResult& given) { promise->set_value(given); });
  });
  for (; result.wait_for(std::chrono::milliseconds(10)) != std::future_status::ready; pause()) {
    if (step != nullptr) client.report(step, 0);
  }
  return result.get();
}

void check_permission(const std::string& error, const char* what, const char* right) {
  if (error.find("NOAUTH") != std::string::npos) {
    throw Failure(std::string("Redis asks for a login: use sudo, or ") + kLoginAdvice);
  }
  if (error.find("NOPERM") == std::string::npos) return;
  throw Failure(std::string("Redis does not let this user ") + what + ", which takes " + right +
                ". For another user, " + kLoginAdvice);
}

bool Jobs::has_room() {
  std::erase_if(threads_, [](const std::future<void>& thread) {
    return thread.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  });
  return threads_.size() < kJobsMax && !closed();
}

void Jobs::start(int fd, std::string peer, Surroundings around) {
  try {
    if (has_room()) {
      return threads_.push_back(std::async(std::launch::async, serve_client, fd, std::move(peer),
                                           std::move(around), stop_.get_token()));
    }
  } catch (const std::system_error& no_thread) {
    log_warning("backup_failed", {{"reason", why_no_thread(no_thread)}});
  }
  ::close(fd);
}

void Jobs::close() {
  stop_.request_stop();
  threads_.clear();
}

}  // namespace azimuth::backup
