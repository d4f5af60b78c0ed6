// The main program of the fuzz targets without libFuzzer: gives one of them each file of a corpus.
#include <dlfcn.h>

#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <vector>

int main(int argc, char** argv) {
  using Target = int (*)(const std::uint8_t* data, std::size_t size);
  const auto target = reinterpret_cast<Target>(argc == 3 ? dlsym(RTLD_DEFAULT, argv[1]) : nullptr);
  if (target == nullptr || !std::filesystem::is_directory(argv[2])) {
    std::fprintf(stderr, "usage: %s NAME_fuzz CORPUS-FOLDER\n", argv[0]);
    return 2;
  }
  for (const auto& entry : std::filesystem::directory_iterator(argv[2])) {
    std::fprintf(stderr, "%s\n", entry.path().c_str());
    // The buffer has the exact size, so that ASan sees a read past the end. As in libFuzzer, its
    // pointer is never null.
    std::vector<std::uint8_t> input(entry.file_size());
    input.reserve(1);
    std::ifstream file(entry.path(), std::ios::binary);
    if (!file.read(reinterpret_cast<char*>(input.data()), std::ssize(input))) return 1;
    target(input.data(), input.size());
  }
}
