#include "tests/sim/defect_switch.h"

#include <cstdio>
#include <cstdlib>

namespace azimuth {

#ifdef AZIMUTH_DEFECTS
namespace {
Defect switched_on = Defect::kNone;
}  // namespace

bool defective(Defect defect) { return defect == switched_on; }

namespace sim {
void switch_on(Defect defect) { switched_on = defect; }
}  // namespace sim
#else
void sim::switch_on(Defect defect) {
  if (defect == Defect::kNone) return;
  std::fputs("sim: a sanitizer build has no defects to switch on; use the release build\n", stderr);
  std::exit(2);
}
#endif

}  // namespace azimuth
