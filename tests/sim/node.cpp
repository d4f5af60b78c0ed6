#include "tests/sim/node.h"

#include "conf/cluster_values.h"
#include "proxy/data/replicas/token.h"
#include "proxy/data/worker.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/redis/handshake.h"
#include "tests/sim/azimuth_process.h"
#include "tests/sim/os/thread.h"
#include "tests/sim/world.h"

namespace azimuth::sim {
namespace {

const GroupView kNoView{};
const LocalRedis kNoRedis{};
constexpr const char* kClusterName = "sim";

Settings node_settings(World& world, std::size_t index, const NodeSetup& setup) {
  const Plan& plan = world.plan;
  Settings settings = draw_settings(world, index);
  if (plan.has_single_workers) settings.node.workers = 1;
  if (setup.durability) {
    settings.listen.front().durability = *setup.durability;
    settings.written.insert("listen.0.durability");
  }
  settings.node.id = setup.id;
  settings.node.zone = setup.zone;
  settings.node.region = setup.region;
  settings.node.data_dir = kDataDir;
  if (setup.member) settings.redis.emplace().address = tcp_endpoint("127.0.0.1", kRedisPort);
  if (setup.member && plan.has_source)
    settings.source.emplace().address = tcp_endpoint(ip_of_machine(world.source()), kRedisPort);

  ClusterSettings& cluster = settings.cluster.emplace();
  cluster.name = kClusterName;
  for (std::size_t seed = 0; seed < std::min<std::size_t>(world.size(), 3); ++seed)
    cluster.seeds.push_back(tcp_endpoint(ip_of_machine(seed), kPeerPort));
  cluster.bootstrap_expect = setup.bootstrap_expect;
  cluster.voter = setup.votes;
  cluster.lease_ms = static_cast<std::uint32_t>(setup.lease.ms);
  cluster.prefer = setup.prefer;
  if (!setup.prefer.empty()) settings.written.insert("cluster.prefer");
  cluster.prefer_after_ms = 2000;
  settings.written.insert("cluster.prefer_after_ms");
  cluster.initial_durability = setup.initial_durability;
  if (plan.splits && !plan.changes_partition) {
    cluster.partition = Partition::kMerge;
    settings.written.insert(kPartitionKey);
  }
  if (plan.merges_all) {
    settings.merge.keys = std::vector<std::string>{"*"};
    settings.written.insert("merge.keys");
  }
  if (plan.limits_silence)
    cluster.redis_silence_ms = static_cast<std::uint32_t>(kWrittenSilence / ms(1));
  if (plan.has_pods && setup.member) cluster.stateful_set = kStatefulSet;

  // Encryption and compression cost more than all else, so few runs have them.
  PeerSettings& peer = settings.peer.emplace();
  peer.address = peer.advertise = tcp_endpoint(ip_of_machine(index), kPeerPort);
  peer.plaintext = !encrypts_links(plan.seed);
  peer.compression = plan.seed % 9 == 0 ? Compression::kAuto : Compression::kOff;
  return settings;
}

std::optional<GroupState> state_of(const std::string& text, const std::string& members) {
  Result<GroupState> state = decode_group_state(text);
  if (!state.ok()) return std::nullopt;
  state->members = decode_members(members);
  return std::move(*state);
}

}  // namespace

std::optional<GroupState> state_in(const Disk::Files& files) {
  const auto read = [&](const char* name) { return files.contains(name) ? files.at(name) : ""; };
  return state_of(read("group.state"), read("group.members"));
}

Node::Node(World& world, std::size_t index, NodeSetup setup, NodeClock clock)
    : world_(world),
      index_(index),
      setup_(std::move(setup)),
      clock_(clock),
      standstill_(world.scheduler),
      key_(keys_of({})) {
  disk_.on_step = [this] { on_disk_step(); };
  disk_.on_name = [this](const std::string& name) {
    if (name == "leave.state") world_.procedures.leaver().on_state(disk_.read(name));
    if (!name.starts_with("group.")) return;
    const std::optional<GroupState> before = saved_;
    read_files();
    if (name == "group.state" && saved_)
      world_.checker.on_save(index_, before ? &*before : nullptr, *saved_);
  };
}

Node::~Node() {
  if (process_) process_->program().disk = nullptr;
  end_process();
}

// --- the process ---------------------------------------------------------------------------------

void Node::start() {
  if (running()) return;
  end_process();
  standstill_.reset();
  steps_to_crash_ = 0;
  led_epoch_ = 0;
  departs_ = false;
  world_.trace(index_, saved_ ? "starts" : "starts, without state");
  lacks_old_key_ = key_.id != keys_of({}).id && disk_.files()[saved::kFormerKeys.name].empty();
  settings_ = std::make_unique<Settings>(node_settings(world_, index_, setup_));
  opener_ = std::make_unique<SealedDatagrams>(key_.datagram, kClusterName, "twelve bytes", key_.id);
  process_ = std::make_unique<AzimuthProcess>(world_, index_, clock_, standstill_, *settings_);
  process_->program().disk = &disk_;
  process_->program().on_datagram = [this](Address to, std::string_view sealed) {
    on_datagram(to.machine, sealed);
  };
  const bool expects_aof = world_.starter(index_).awaits_aof();
  const Outcome started = process_->start_node({key_}, expects_aof, [this] {
    if (!running()) return;
    if (view().leading) led_epoch_ = view().epoch;
    world_.on_turn(index_);
  });
  if (!started.ok()) world_.fail(index_, "state", started.error().message);
}

void Node::end_process() {
  ++generation_;
  // From here on group() is null, whatever the process's end calls.
  const std::unique_ptr<AzimuthProcess> ending = std::move(process_);
}

void Node::crash(Crash how) {
  if (!process_) return;
  world_.trace(index_, "crashes");
  process_->program().disk = nullptr;
  process_->program().kill(how == Crash::kMachine);
  end_process();
  if (how == Crash::kProcess) world_.starter(index_).on_azimuth_killed();
}

// The process is in the middle of a call, so it is only cut off from the world here.
void Node::on_disk_step() {
  if (Thread::current != nullptr && !Thread::current->awaited) return;
  if (steps_to_crash_ == 0 || --steps_to_crash_ != 0 || !running()) return;
  process_->program().disk = nullptr;
  process_->program().kill(false);
  world_.scheduler.after(0, [this, generation = generation_] {
    if (generation == generation_) crash(Crash::kProcess);
  });
}

void Node::keep_control_busy(Time until) {
  if (running()) process_->keep_control_busy(until);
}

void Node::prepare_to_stop() {
  tell([this](Group& group) {
    world_.trace(index_, "stops in order");
    world_.outcomes.on_stop(index_);
    group.prepare_to_stop();
    if (group.leading()) group.step_down([](const OperationResult&) {});
  });
}

void Node::depart() {
  tell([this](Group& group) {
    departs_ = true;
    world_.outcomes.on_stop(index_);
    group.stop();
  });
}

bool Node::has_departed() const { return !running() || (departs_ && group()->has_stopped()); }

void Node::exit() { departs_ ? end_process() : crash(Crash::kProcess); }

void Node::on_datagram(std::size_t to, std::string_view sealed) {
  const SealedDatagrams::Opened opened = opener_->open(now(), sealed);
  const std::optional<Envelope> envelope = open_envelope(opened.text);
  if (!envelope || envelope->kind != DatagramKind::kLeadership) return;
  const Result<GroupMessage> message = decode_group_message(envelope->body);
  if (!message.ok()) return world_.fail(index_, "codec", message.error().message);
  if (std::holds_alternative<AskReadLease>(*message)) ++lease_questions_;
  world_.checker.on_message(index_, world_.name_of(to), *message);
}

// --- its files -----------------------------------------------------------------------------------

void Node::set_prefer(std::vector<std::string> places) {
  setup_.prefer = std::move(places);
  tell([this](Group&) {
    settings_->cluster->prefer = setup_.prefer;
    settings_->written.insert("cluster.prefer");
    process_->wiring().set_own(*settings_);
  });
}

void Node::set_key(const ClusterKeys& key) {
  key_ = key;
  tell([this](Group& group) {
    opener_->add_key(key_.datagram, "further ones", key_.id);
    group.keys().set_file(now(), {key_}, {});
  });
}

bool Node::lacks_key_of(std::string_view token) const {
  return lacks_old_key_ && Tokens(keys_of({}).token, kClusterName).read(token).ok();
}

void Node::set_files(const Disk::Files& files) {
  disk_.set_files(files);
  read_files();
}

void Node::lose_power() {
  crash(Crash::kMachine);
  disk_.lose_power(world_.random);
  clock_ = {world_.random.between(1'000, 1'000'000'000), world_.random.between(-10'000, 10'000)};
}

void Node::read_files() {
  saved_ = state_of(disk_.read("group.state"), disk_.read("group.members"));
}

// --- what can be seen of it ----------------------------------------------------------------------

Group* Node::group() const {
  return process_ && !process_->program().killed() ? process_->group() : nullptr;
}

bool Node::paused() const { return standstill_.resumes() >= world_.scheduler.now(); }
Instant Node::now() const { return clock_.at(world_.scheduler.now()); }
const GroupView& Node::view() const { return running() ? group()->view() : kNoView; }
const GroupState* Node::state() const { return running() ? &group()->state() : nullptr; }

const LocalRedis& Node::facts() const {
  return running() && group()->pilot() != nullptr ? group()->pilot()->facts() : kNoRedis;
}

bool Node::impaired() const { return running() && group()->messenger().gossip().self().impairment; }

bool Node::lease_holds(std::uint64_t epoch) const {
  if (!running() || epoch == 0) return false;
  const Program::Running scope(process_->program());
  return process_->shared().lease.holds(epoch);
}

bool Node::promoted(const FakeRedis& redis) const {
  return running() && process_->shared().lease.is_promoted(process_of(redis.run_id()));
}

Instant Node::reads_until() const {
  const std::uint64_t until_ms = running() ? process_->shared().lease.reads_until_ms.load() : 0;
  return until_ms == UINT64_MAX ? kNever : Instant{static_cast<std::int64_t>(until_ms)};
}

const ClusterValues& Node::values() const { return group()->config().values(); }
config::RecordVersion Node::values_version() const { return group()->config().values_version(); }

std::vector<const Settings*> Node::settings_in_use() const {
  if (!running()) return {};
  std::vector<const Settings*> all = {process_->wiring().settings().get()};
  for (const auto& worker : process_->shared().workers) all.push_back(&worker->settings());
  return all;
}

std::string Node::tunnel_source() const {
  return tunnel_epoch() != 0 ? process_->shared().workers[0]->peers().tunnel()->source() : "";
}

std::uint64_t Node::tunnel_epoch() const {
  if (!running()) return 0;
  const auto& tunnel = process_->shared().workers[0]->peers().tunnel();
  return tunnel ? tunnel->epoch() : 0;
}

// --- operators -----------------------------------------------------------------------------------

void Node::tell(std::function<void(Group&)> task) {
  if (!running()) return;
  standstill_.run([this, generation = generation_, task = std::move(task)] {
    if (generation == generation_ && running()) process_->call([&] { task(*group()); });
  });
}

void Node::look(const std::function<void(Group&)>& task) const {
  const Program::Running scope(process_->program());
  task(*group());
}

void Node::work_later(Time delay, std::function<void()> happen) {
  world_.scheduler.after(delay, [this, generation = generation_, happen = std::move(happen)] {
    if (generation != generation_ || !running()) return;
    standstill_.run([this, generation, happen] {
      if (generation == generation_) happen();
    });
  });
}

Node::Answer Node::ask(Wish::Kind kind, const std::string& node,
                       std::optional<Duration> retry_for) {
  Answer answer = std::make_shared<std::optional<OperationResult>>();
  const auto take = [this, answer](const OperationResult& result) {
    if (running()) *answer = result;
  };
  tell([=](Group& group) { group.ask({kind, 0, node}, take, retry_for); });
  return answer;
}

std::string Node::switch_over(const std::string& to) {
  if (!running()) return "not running";
  return ask(Wish::Kind::kSwitchOver, to, Duration{0})->value_or(OperationResult{}).text;
}

}  // namespace azimuth::sim
