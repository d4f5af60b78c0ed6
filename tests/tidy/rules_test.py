#!/usr/bin/python3
"""Shows that the rules inside proxy/ fail on code that breaks them, and only there."""
import unittest

from proxy_rules import classes, findings

VARIED = """
class Varied final : public Base<int> {
  void hidden();
 public:
  enum class Kind : int { kA, kB };
  using Done = std::function<void(int)>;
  struct Inner { int a, b; bool empty() const { return a < b; } };
  explicit Varied(int a) : a_{a}, b_(a) { run(); }
  ~Varied() override;
  Varied& operator=(const Varied&) = delete;
  bool operator<(const Varied& other) const;  // void comment();
  template <class T, class U = int>
  [[nodiscard]] std::pair<T, U> get(T fallback = {}) { return {fallback, "};"}; }
  virtual void run() = 0;
 private:
  friend class Other;
  static constexpr int kMax = 1 << 4;
  int a_{}, b_ = make(1, 2);
  std::map<int, std::function<void(int, int)>> callbacks_;
  alignas(64) std::atomic<int> count_{0};
  void (*hook_)(int);
  bool flag_ : 1 = false;
};
"""


def class_of(member, count, access="public"):
    return f"class Big {{\n {access}:\n" + "".join(f"  {member.format(n)};\n" for n in range(count)) + "};\n"


class Rules(unittest.TestCase):
    def passes(self, text, path="data/a.h"):
        self.assertEqual(findings(f"proxy/{path}", text), [])

    def fails(self, why, text, path="data/a.h"):
        self.assertIn(why, str(findings(f"proxy/{path}", text)))

    def test_includes_go_to_the_left(self):
        self.passes('#include "proxy/net/a.h"\n#include "proxy/data/b.h"\n#include <vector>')
        self.passes('#include "proxy/control/a.h"\n#include "proxy/cli.h"', "main.cpp")
        for name in ("command/a.h", "cli.h", "misc/a.h", "base/../control/a.h"):
            self.fails("against the direction", f'#include "proxy/{name}"')

    def test_the_folders_of_control_stand_in_a_line(self):
        self.passes('#include "proxy/control/admin/a.h"\n#include "proxy/control/b.h"', "control/a.h")
        self.passes('#include "proxy/control/system/a.h"\n#include "proxy/group/b.h"', "control/dns/a.h")
        for name in ("control/admin/a.h", "control/a.h", "tools/a.h"):
            self.fails("against the direction", f'#include "proxy/{name}"', "control/dns/a.h")
        self.fails("none of proxy/control's folders", "", "control/misc/a.h")

    def test_the_folders_of_health_stand_in_a_line(self):
        self.assertEqual(findings("health/leadership/a.h", '#include "health/redis/a.h"'), [])
        self.assertIn("against the direction", str(findings("health/redis/a.h", '#include "health/leadership/a.h"')))
        self.assertIn("none of health's folders", str(findings("health/a.h", "")))

    def test_the_core_of_leadership_stands_apart(self):
        def found(path, name):
            return str(findings("health/leadership/" + path, f'#include "health/{name}"'))
        self.assertEqual(found("consensus/a.cpp", "leadership/choice.h"), "[]")
        self.assertEqual(found("moves.cpp", "leadership/consensus/consensus_state.h"), "[]")
        for name in ("leadership/policies.h", "leadership/leadership.h", "replication/tunnel_tree.h"):
            self.assertIn("knows no policy", found("consensus/a.cpp", name))
        self.assertIn("knows no policy", found("choice.h", "leadership/policies.h"))
        self.assertIn("only Leadership", found("moves.cpp", "leadership/consensus/consensus.h"))

    def test_every_file_has_a_place(self):
        self.fails("none of proxy's folders", "", "misc/a.h")
        self.fails("none of proxy's folders", "", "a.h")

    def test_redis_has_no_sockets(self):
        self.passes('#include "proxy/base/a.h"\n#include <sys/uio.h>', "redis/a.h")
        for name in ('"proxy/net/a.h"', "<uv.h>", "<sys/socket.h>", "<netinet/in.h>"):
            self.fails("without sockets", f"#include {name}", "redis/a.h")

    def test_the_data_path_does_no_io_by_itself(self):
        for code in ("#include <uv.h>", "uv_timer_t timer_;", "watch(UV_READABLE);", "n = ::send(fd, p, 1, 0);",
                     "connect_to(a);"):
            for folder in ("data", "command", "shards", "front"):
                self.fails("neither libuv nor a socket", code, f"{folder}/a.cpp")

    def test_clients_are_parked_and_woken_in_one_place(self):
        for code in ("client.wait = {};", "client->wait = other;", "std::exchange(client.wait, {});",
                     "client.wait.reason_ = reason;"):
            self.fails("call park()", code, "shards/a.cpp")
            self.passes(code, "data/clients/parking.h")
        self.fails("call Parking::wake()", "client.resuming = true;")
        self.passes("if (client.wait == Wait::kNone) park(client, Wait::kDrain);  // wait = 1")

    def test_requests_are_moved_in_one_place(self):
        for code in ("client.owed.move_to(&other);", "requeue(each);", "to->requeue(each);"):
            self.fails("call reroute()", code, "data/recovery/refusals.cpp")
            self.passes(code, "data/recovery/reroute.cpp")
        self.passes("void Upstream::requeue(Salvaged request) { requeue_outstanding(); }")

    def test_sizes_fail_just_above_their_limits(self):
        self.passes("\n" * 500)
        self.fails("501 lines", "\n" * 501)
        self.passes(class_of("void f{}()", 40))
        self.passes(class_of("void f{}()", 41, "private"))
        self.fails("41 public methods", class_of("void f{}()", 41))
        self.passes(class_of("int a{}_", 25, "private"))
        self.fails("26 data members", class_of("int a{}_", 26, "private"))

    def test_the_methods_of_one_class_may_fill_a_file_of_any_length(self):
        helpers = "namespace {\nint helper() {\n}\n}  // namespace\n"
        methods = "Big::Big(int a) : a_(a) {}\n" + "std::optional<int> Big::get(int a) {\n  other(a);\n}\n" * 200
        self.passes(helpers + methods, "data/a.cpp")
        self.fails("lines", helpers + methods + "void Other::run() {}\n", "data/a.cpp")
        self.fails("lines", helpers + methods + "void run() {}\n", "data/a.cpp")
        self.fails("lines", helpers * 400 + methods, "data/a.cpp")

    def test_only_a_reason_in_the_opening_comment_excuses(self):
        big = class_of("int a{}", 600)
        self.passes("// Counters. Large\n// because each metric is a field.\n" + big)
        self.fails("data members", "// Large because\n" + big)
        self.fails("data members", "#pragma once\n// Large because each metric is a field.\n" + big)

    def test_members_are_counted_in_all_their_forms(self):
        self.assertEqual(list(classes(VARIED)), [(2, "Varied", 3, 6), (7, "Inner", 1, 2)])


if __name__ == "__main__":
    unittest.main()
