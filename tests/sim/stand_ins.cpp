// Replacements for the product's functions that cannot run in the simulator. The linker picks these
// definitions instead of the real ones. Merging a former primary's unreplicated writes needs
// Redis's data types, and querying a StatefulSet's size needs the Kubernetes API. The simulator has
// neither. Nor are its Redis processes in /proc.
#include "proxy/base/process_sight.h"
#include "proxy/group/scale/scale_question.h"
#include "proxy/merge/appended.h"
#include "proxy/merge/apply.h"
#include "proxy/merge/save.h"
#include "proxy/merge/shared_end.h"
#include "proxy/merge/tail_file.h"
#include "proxy/peer/questions.h"
#include "tests/sim/os/program.h"
#include "tests/sim/world.h"

namespace azimuth {
namespace {

sim::World& calling_world() { return dynamic_cast<sim::World&>(*sim::Simulation::under_way); }
std::size_t calling_machine() { return sim::Program::current->machine; }

}  // namespace

void merge::save_tail(const FormerPrimary& loser, const std::filesystem::path&,
                      Progress& progress) {
  calling_world().merges.save(calling_machine(), loser, progress);
}

void merge::keep_snapshot(const FormerPrimary& loser, const std::filesystem::path&,
                          const std::string&, Progress& progress) {
  calling_world().merges.keep_snapshot(calling_machine(), loser, progress);
}

std::optional<merge::SharedEnd> merge::read_shared_end(const Server&, const std::string& replid,
                                                       std::uint64_t fork) {
  return calling_world().merges.read_shared_end(calling_machine(), replid, fork);
}

std::optional<merge::SharedEnd> merge::read_loaded_end(const Server&, const std::string& run_id,
                                                       const Checkpoint& checkpoint) {
  return calling_world().merges.read_loaded_end(calling_machine(), run_id, checkpoint);
}

void merge::apply_tail(const std::filesystem::path& file, const Primary& primary, bool last_attempt,
                       Progress& progress) {
  calling_world().merges.apply(calling_machine(), file, primary, last_attempt, progress);
}

std::vector<std::filesystem::path> merge::pending_tails(const std::filesystem::path&) {
  return calling_world().merges.pending(calling_machine());
}

std::optional<ProcessSight> read_process(std::uint64_t id) {
  return sim::Simulation::under_way->server(calling_machine()).sight_of(id);
}

bool is_process_gone(std::uint64_t id) { return !read_process(id); }

void ScaleQuestion::ask(Instant now) { asked_ = now; }

std::optional<ScaleAnswer> ScaleQuestion::poll(Instant now) {
  if (!asked_ || now < *asked_ + milliseconds(5)) return std::nullopt;
  return ScaleAnswer{*std::exchange(asked_, std::nullopt), calling_world().procedures.replicas()};
}

// Wraps Asker::ask(), which sends a request (`question`) to other nodes. If Node::links_down is set
// at the sender or the receiver, the request is diverted to a port on which nothing listens, and so
// fails.
// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names
extern "C" {

void __real__ZN7azimuth5Asker3askESt6vectorINS_8PeerNodeESaIS2_EENSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEESt8functionIFvNS_11NodeAnswersEEE(
    Asker* asker, std::vector<PeerNode> nodes, std::string question, Asker::Finished finished);

void __wrap__ZN7azimuth5Asker3askESt6vectorINS_8PeerNodeESaIS2_EENSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEESt8functionIFvNS_11NodeAnswersEEE(
    Asker* asker, std::vector<PeerNode> nodes, std::string question, Asker::Finished finished) {
  if (sim::Program::current->killed()) return;
  sim::World& world = calling_world();
  for (PeerNode& each : nodes) {
    const std::size_t to = world.index_of(each.id);
    if (world.node(to).links_down || world.node(calling_machine()).links_down)
      each.address = sim::ip_of_machine(to) + ":1";
  }
  __real__ZN7azimuth5Asker3askESt6vectorINS_8PeerNodeESaIS2_EENSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEESt8functionIFvNS_11NodeAnswersEEE(
      asker, std::move(nodes), std::move(question), std::move(finished));
}

}  // extern "C"
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

}  // namespace azimuth
