#include "proxy/tools/backup_client.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <sstream>
#include <system_error>

#include "conf/letters.h"
#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "health/base/numbers.h"
#include "proxy/backup/conversation.h"
#include "proxy/backup/draft_file.h"
#include "proxy/backup/rdb_check.h"
#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "proxy/tools/progress_bar.h"

namespace azimuth {
namespace {

using backup::Command;
using backup::Conversation;
using backup::Failure;

// The connection to a backup, restore or leave job that runs in a node. It is opened through the
// admin listener.
class NodeJob {
 public:
  // Connects to the node at `address` and starts the job `what` (such as "backup").
  // `lost` is the error message to report if the connection breaks.
  NodeJob(const char* what, const std::string& address, const BackupOptions& options,
          std::string lost)
      : socket_("the node", {}, open(what, address, options), backup::kLongPatience + seconds(60)),
        conversation_(socket_, std::move(lost)) {
    conversation_.say(
        {what, options.user, options.password, options.from_primary ? "from-primary" : ""});
  }

  // Sends `message`. Throws the node's error if the node has aborted the upload.
  void send(const Command& message) {
    conversation_.say(message);
    if (conversation_.is_spoken_to() && message[0] == "data") hear();
  }
  Command hear() {
    Command message = conversation_.hear();
    if (message[0] == "failed") throw Failure(message[1]);
    return message;
  }

 private:
  // Connects to the node. The Redis password will be sent over this connection, so this function
  // also checks that the port's listener belongs to a trusted local user. A check after connecting
  // would not be enough: another user's process could accept our connection and then release the
  // port to the real node. So the check runs both before and after.
  static Opener open(const char* what, const std::string& address, const BackupOptions& options) {
    const AskedNode node(what, address);
    const SocketAddress expected = address_to_dial(reached_locally(node.endpoint())).value_or({});
    std::string why = why_withheld(options.origin, expected);
    const int fd = node.open_transfer();
    if (why.empty()) why = why_withheld(options.origin, peer_address(fd));
    if (why.empty()) return adopter_of(fd);
    ::close(fd);
    throw Failure("the node's login is not sent to " + address + ": " + why +
                  ". If that is your node, put Redis's password into REDISCLI_AUTH");
  }

  BlockingSocket socket_;
  Conversation conversation_;
};

// The destination of a backup: a regular file, a pipe or a device. A regular file appears under its
// final name only once it is complete, so a failed backup leaves no partial file there.
class BackupOutput {
 public:
  explicit BackupOutput(const std::string& file) : name_(file == "-" ? "to the pipe" : file) {
    if (file == "-") {
      if (::isatty(STDOUT_FILENO) == 1) throw Failure("- needs a pipe, not a terminal");
      stream_.emplace(::dup(STDOUT_FILENO));
    } else if (std::filesystem::exists(file) && !std::filesystem::is_regular_file(file)) {
      stream_.emplace(::open(file.c_str(), O_WRONLY | O_CLOEXEC));
    } else {
      draft_.emplace(std::filesystem::weakly_canonical(std::filesystem::absolute(file)));
    }
    if (stream_ && stream_->fd < 0) merge::cannot("write", name_);
  }

  // Returns the stream for the summary. A pipe or device may be standard output.
  std::FILE* messages() const { return draft_ ? stdout : stderr; }
  void append(std::string_view bytes) {
    if (draft_) draft_->append(bytes);
    if (stream_ && !write_all(stream_->fd, bytes)) merge::cannot("write", name_);
  }
  void finish() {
    if (draft_) draft_->publish();
  }

 private:
  const std::string name_;
  std::optional<backup::DraftFile> draft_;
  std::optional<OwnedFd> stream_;
};

// Receives the RDB file, verifies it and writes it to `output`. Returns the node's final summary.
std::string receive_backup(NodeJob& node, BackupOutput& output) {
  ProgressBar bar;
  backup::RdbCheck check;
  for (Command progress(3);; bar.show(progress[1], leading_number(progress[2]), check.size())) {
    Command message = node.hear();
    std::string flaw;
    if (message[0] == "data") flaw = check.feed(message[1]);
    if (message[0] == "done") flaw = check.finish();
    if (!flaw.empty()) throw Failure("the copy fails its check: " + flaw);
    if (message[0] == "done") return message[1];
    if (message[0] == "data") output.append(message[1]);
    if (message[0] == "progress") progress = std::move(message);
  }
}

// Reads up to `most` bytes. Returns "" at the end of the input.
std::string read_piece(int fd, const std::string& file, std::size_t most = backup::kPieceBytes) {
  std::string bytes(most, '\0');
  ssize_t count = 0;
  while ((count = ::read(fd, bytes.data(), bytes.size())) < 0) {
    if (errno != EINTR) merge::cannot("read", file);
  }
  bytes.resize(static_cast<std::size_t>(count));
  return bytes;
}

// Asks `question`, and throws unless the user answers yes. `taken` is true if standard input is
// already in use for the RDB file. The answer is then read from /dev/tty.
void confirm(const std::string& command, const std::string& question, bool taken) {
  const OwnedFd input(taken ? ::open("/dev/tty", O_RDONLY | O_CLOEXEC) : ::dup(STDIN_FILENO));
  std::string answer;
  if (input.fd >= 0) {
    std::fprintf(stderr, "%s [y/N] ", question.c_str());
    answer = read_piece(input.fd, "the answer", 64);
    if (::isatty(input.fd) != 1 || !answer.ends_with('\n')) std::fputc('\n', stderr);
  }
  if (answer.empty()) {
    throw Failure("nobody answers the question: add --yes to " + command + " without it");
  }
  answer = lower_case(trimmed(answer.substr(0, answer.find_first_of("\r\n"))));
  if (answer != "y" && answer != "yes") throw Failure("cancelled; nothing was changed");
}

// Uploads the file and returns the node's final summary. `piece` holds the bytes already read from
// `fd`.
std::string send_restore(NodeJob& node, int fd, const std::string& file, std::string piece) {
  ProgressBar bar;
  std::error_code is_pipe;
  const std::uint64_t size = std::filesystem::file_size(file, is_pipe);
  for (std::uint64_t sent = 0; !piece.empty(); piece = read_piece(fd, file)) {
    sent += piece.size();
    node.send({"data", piece});
    bar.show("sending", is_pipe || size == 0 ? 0 : sent * 100 / size, sent);
  }
  node.send({"end"});
  for (;;) {
    const Command message = node.hear();
    if (message[0] == "done") return message[1];
    bar.show(message[1], leading_number(message[2]));
  }
}

// Runs `work` and returns the exit code 0. If `work` throws a std::exception, prints its message
// and returns 1.
int run_transfer(const char* command, const std::function<void()>& work) {
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN);
  try {
    work();
    return 0;
  } catch (const std::exception& failure) {
    std::fprintf(stderr, "azimuth %s: %s\n", command, printable(failure.what()).c_str());
    return 1;
  }
}

}  // namespace

int run_backup(const std::string& address, const BackupOptions& options) {
  return run_transfer("backup", [&] {
    BackupOutput output(options.file);
    NodeJob node("backup", address, options,
                 "the connection to the node ended before the backup was whole");
    const std::string done = receive_backup(node, output);
    output.finish();
    std::fprintf(output.messages(), "%s: %s, checked\n",
                 options.file == "-" ? "backup" : printable(options.file).c_str(),
                 printable(done).c_str());
    try {
      node.send({"kept"});
    } catch (const Failure&) {
      // This failure is harmless. The backup is already stored, and "kept" only lets the node
      // record the time of its last backup.
      return;
    }
  });
}

int run_restore(const std::string& address, const BackupOptions& options) {
  return run_transfer("restore", [&] {
    const std::string& file = options.file;
    const OwnedFd input(file == "-" ? ::dup(STDIN_FILENO)
                                    : ::open(file.c_str(), O_RDONLY | O_CLOEXEC));
    if (input.fd < 0) merge::cannot("read", file);
    // Catch attempts to restore an AOF. Redis 7 keeps an AOF as a folder, which is refused. The
    // base file in that folder is a valid RDB file but lacks the later writes, so it gets a
    // warning.
    if (std::filesystem::is_directory(file)) {
      throw Failure(file + " is a folder. If it holds an append-only file (AOF), " +
                    backup::kAofAdvice);
    }
    if (file.ends_with(".base.rdb")) {
      std::fprintf(stderr,
                   "Warning: this is only the oldest part of an AOF. To restore all of it, %s.\n",
                   backup::kAofAdvice);
    }
    if (::isatty(input.fd) == 1) throw Failure("- needs a pipe, not a terminal");
    // Check the start of the file now, to reject a wrong file before the confirmation prompt. The
    // node checks the whole file later.
    const std::string first = read_piece(input.fd, file);
    backup::RdbCheck check;
    const std::string flaw = first.empty() ? check.finish() : check.feed(first);
    if (!flaw.empty()) throw Failure(flaw);

    NodeJob node("restore", address, options,
                 "the connection to the node ended. The cluster has either all of its old data or "
                 "all of the file's: run the restore again");
    const Command ready = node.hear();
    if (!ready[3].empty()) std::fprintf(stderr, "Warning: %s.\n", printable(ready[3]).c_str());
    if (!options.yes) {
      confirm("restore",
              "Replace ALL data of the cluster " + printable(ready[1]) + " (" +
                  printable(ready[2]) + " keys) with " +
                  (file == "-" ? "the input" : printable(file)) + "?",
              file == "-");
    }
    const std::string done = send_restore(node, input.fd, file, first);
    std::printf("restored: %s\n", printable(done).c_str());
  });
}

int run_settle(const std::string& address, const BackupOptions& options, const Command& request,
               bool is_dry_run) {
  std::string held, left;
  const int code = run_transfer("conflicts", [&] {
    NodeJob node("conflicts", address, options,
                 "the connection to the node ended. Run the command again: it repeats no write");
    node.send(request);
    Command message = node.hear();
    for (ProgressBar bar; message[0] != "done"; message = node.hear()) {
      if (message[0] == "held") held += "held back " + printable(message[1]) + "\n";
      if (message[0] == "left") left += "left out " + printable(message[1]) + "\n";
      if (message[0] == "data" && !write_all(STDOUT_FILENO, message[1]))
        merge::cannot("write", "to standard output");
      if (message[0] == "progress" && !is_dry_run) bar.show(message[1], leading_number(message[2]));
    }
    if (!is_dry_run) std::fputs((left + held).c_str(), stderr);
    std::fprintf(is_dry_run ? stderr : stdout, "%s\n", printable(message[1]).c_str());
  });
  return held.empty() ? code : 1;
}

int run_leave(const std::string& address, const BackupOptions& options) {
  return run_transfer("leave", [&] {
    NodeJob node("leave", address, options,
                 "the connection to the node ended. Run `azimuth leave` again, at any node");
    const auto hear = [&node] {
      ProgressBar bar;
      Command message = node.hear();
      for (; message[0] == "progress"; message = node.hear())
        bar.show(message[1], leading_number(message[2]));
      return message;
    };
    // ready[2] is the node's description of what `azimuth leave` will do. An empty description
    // means that the cluster is already dissolved, so there is nothing to confirm.
    const Command ready = hear();
    if (!options.yes && !ready[2].empty()) {
      confirm("leave",
              printable(ready[2]) + "\nThere will be no failover any more. Dissolve the cluster " +
                  printable(ready[1]) + "?",
              false);
    }
    node.send({"go"});
    std::istringstream report(hear()[1]);
    std::printf("the cluster %s is dissolved\n", printable(ready[1]).c_str());
    for (std::string line; std::getline(report, line);) std::puts(printable(line).c_str());
    std::puts("Move the clients to the primary's Redis. Then stop azimuth, the primary's last.");
  });
}

}  // namespace azimuth
