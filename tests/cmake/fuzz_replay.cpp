// The main program of a fuzz target that is built without libFuzzer: runs each file of a corpus.
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <vector>

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's interface
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size);

int main(int argc, char** argv) {
  if (argc != 2 || !std::filesystem::is_directory(argv[1])) {
    std::fprintf(stderr, "usage: %s CORPUS-FOLDER\n", argv[0]);
    return 2;
  }
  for (const auto& entry : std::filesystem::directory_iterator(argv[1])) {
    std::fprintf(stderr, "%s\n", entry.path().c_str());
    // Of the exact size, so that ASan sees a read past the end; never null, as in libFuzzer.
    std::vector<std::uint8_t> input(entry.file_size());
    input.reserve(1);
    std::ifstream file(entry.path(), std::ios::binary);
    if (!file.read(reinterpret_cast<char*>(input.data()), std::ssize(input))) return 1;
    LLVMFuzzerTestOneInput(input.data(), input.size());
  }
}
