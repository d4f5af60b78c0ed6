#include "tests/sim/os/program.h"

#include <algorithm>

#include "conf/result.h"
#include "tests/sim/os/local_files.h"

namespace azimuth::sim {

int Program::open(std::shared_ptr<File> file) {
  auto free = std::find(files_.begin(), files_.end(), nullptr);
  if (free == files_.end()) free = files_.emplace(free);
  *free = std::move(file);
  return kFirstDescriptor + static_cast<int>(free - files_.begin());
}

void Program::close(int fd) {
  AZIMUTH_CHECK(file(fd) != nullptr);  // fails if the product closes a descriptor twice
  std::exchange(files_[static_cast<std::size_t>(fd - kFirstDescriptor)], nullptr)->close();
}

std::vector<int> Program::listen(std::uint16_t port, std::size_t count) {
  std::vector<std::shared_ptr<Backlog>> backlogs(count);
  std::vector<int> descriptors(count);
  for (std::size_t i = 0; i < count; ++i)
    descriptors[i] = open(backlogs[i] = std::make_shared<Backlog>());
  ports_.push_back(port);
  tcp.listen({machine, port}, [this, backlogs](const std::shared_ptr<Socket>& socket) {
    tcp.random.pick(backlogs)->add(socket);
  });
  return descriptors;
}

void Program::listen(int fd) {
  const Address address = file<Socket>(fd)->local();
  const auto backlog = std::make_shared<Backlog>();
  backlog->address = address;
  backlog->on_close = [this, address] { tcp.stop_listening(address); };
  tcp.listen(address, [backlog](const std::shared_ptr<Socket>& socket) { backlog->add(socket); });
  files_[static_cast<std::size_t>(fd - kFirstDescriptor)] = backlog;
}

void Program::send(int fd, Address to, std::string_view bytes) {
  if (killed_) return;
  tcp.scheduler.note(bytes);
  on_datagram(to, bytes);
  const auto deliver = [&all = tcp.datagram_sockets, to,
                        from = file<DatagramFile>(fd)->address](const std::string& arrived) {
    if (const auto socket = all[to].lock()) socket->add(from, arrived);
  };
  tcp.network.send(machine, to.machine, std::string(bytes), deliver);
}

void Program::kill(bool machine_too) {
  if (std::exchange(killed_, true)) return;
  for (const std::uint16_t port : ports_) tcp.stop_listening({machine, port});
  for (const std::shared_ptr<File>& each : files_) {
    auto* const socket = dynamic_cast<Socket*>(each.get());
    if (socket != nullptr && machine_too) socket->vanish();
    if (each) each->close();
  }
}

}  // namespace azimuth::sim
