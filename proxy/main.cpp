#include "proxy/cli.h"
#include "proxy/net/static_binary.h"

int main(int argc, char** argv) {
  azimuth::ignore_system_plugins();
  return azimuth::run_cli(argc, argv);
}
