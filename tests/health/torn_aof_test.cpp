#include "health/operations/torn_aof.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::torn_aof_test {
namespace {

using Texts = std::vector<std::string>;
using namespace std::string_literals;

std::string command(const Texts& words) {
  std::string text = "*" + std::to_string(words.size()) + "\r\n";
  for (const std::string& word : words)
    text += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
  return text;
}

std::string zeros(std::size_t count) { return std::string().append(count, '\0'); }

// Returns an RDB preamble that holds a module's value, and a string that contains RDB's end-of-file
// byte.
std::string preamble(const std::string& checksum) {
  return "REDIS0009\xfe\0\0\1k\2\xff\0\7\1m\x81moduleid\2\1\3four\4eight...\5\1s\0\xff"s + checksum;
}

std::string kept(const std::string& file, bool drops_writes = true) {
  const ReadAt read = [&](std::uint64_t at, std::size_t bytes) { return file.substr(at, bytes); };
  return file.substr(0, aof_bytes_to_keep(file.size(), read, drops_writes));
}

TEST_CASE("an AOF that is torn at any byte keeps exactly its whole writes") {
  const Texts writes = {command({"SELECT", "0"}), "#TS:1700000000\r\n",
                        command({"SET", "k", "\xff" + zeros(8)}),
                        command({"multi"}) + command({"DEL", "exec"}) + command({"EXEC"}),
                        command({"SET", "", "\n" + command({"MULTI"})})};
  std::string whole =
      GENERATE(""s, preamble("checksum"), preamble("sum\r\n" + zeros(3)), preamble(zeros(8)));
  for (const std::string& write : writes) {
    for (std::size_t bytes = 0; bytes < write.size(); ++bytes) {
      for (const std::size_t count : {std::size_t{1}, write.size() - bytes, std::size_t{200}})
        REQUIRE(kept(whole + write.substr(0, bytes) + zeros(count)) == whole);
    }
    CHECK(kept(whole) == whole);
    CHECK(kept(whole + write.substr(0, write.size() - 1)) == whole);
    whole += write;
  }
}

TEST_CASE("an AOF's values and zeros may be longer than a block") {
  const std::string whole = command({"SET", "k", zeros(200'000)});
  CHECK(kept(whole).size() == whole.size());
  CHECK(kept(whole + zeros(200'000)).size() == whole.size());
}

TEST_CASE("with aof-load-truncated no, only zeros are cut off") {
  const std::string torn = command({"MULTI"}) + "*2\r\n$3";
  CHECK(kept(torn + zeros(5), false) == torn);
}

TEST_CASE("an AOF with other damage, or an unknown RDB part, stays as it is") {
  const std::string write = command({"DEL", "k"}), rdb = preamble("");
  const std::string holed = write + zeros(3) + write;
  for (const std::string& start :
       {holed, write + "junk", write + "*-1\r\n", "REDIS0011\xff"s, "VALKEY080\xff"s,
        "REDIS0009\x63\xff"s, "REDIS0009\1\1k\x81\xff\xff\xff\xff\xff\xff\xff\xff"s})
    CHECK(kept(start + zeros(20)) == start + zeros(20));
  for (std::size_t bytes = 1; bytes < rdb.size(); ++bytes)
    CHECK(kept(rdb.substr(0, bytes) + zeros(20)).size() == bytes + 20);
}

TEST_CASE("a read that fails cuts no write off an AOF") {
  const std::string file = command({"DEL", "a"}) + command({"DEL", "b"}) + zeros(9);
  for (int failing = 0; failing < 8; ++failing) {
    int reads = 0;
    const ReadAt read = [&](std::uint64_t at, std::size_t bytes) {
      return reads++ == failing ? "" : file.substr(at, bytes);
    };
    CHECK(aof_bytes_to_keep(file.size(), read, true) >= file.size() - 9);
  }
}

TEST_CASE("a whole AOF is not read through") {
  const std::string file = command({"SET", "k", zeros(1'000'000)}) + command({"DEL", "k"});
  std::size_t total = 0;
  const ReadAt read = [&](std::uint64_t at, std::size_t bytes) {
    total += bytes;
    return file.substr(at, bytes);
  };
  CHECK(aof_bytes_to_keep(file.size(), read, true) == file.size());
  CHECK(total < 100'000);
}

TEST_CASE("a manifest names its appended files") {
  CHECK(appended_files_in("# note\nfile a seq 1 type b\nfile b seq 1 type h\n"
                          "file \"c d\" seq 2 type i startoffset 7\ntype i seq 3 file e\n") ==
        Texts{"c d", "e"});
  for (const char* line : {"file ../b seq 2 type i\n", "file b seq", "file \"b"})
    CHECK(appended_files_in("file a seq 1 type i\n"s + line).empty());
}

}  // namespace
}  // namespace azimuth::torn_aof_test
