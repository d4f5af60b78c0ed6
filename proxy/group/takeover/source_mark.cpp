#include "proxy/group/takeover/source_mark.h"

#include <set>
#include <sstream>

namespace azimuth {
namespace {

constexpr const char* kSourceMarkOver = "over";

}  // namespace

SourceMark load_source_mark(const StateFile& file) {
  const std::string text = file.read(saved::kSourceMark);
  SourceMark mark;
  mark.over = text == kSourceMarkOver;
  if (mark.over) return mark;
  std::istringstream line(text);
  line >> mark.address >> mark.members;
  std::set<std::string> words;
  for (std::string word; line >> word;) words.insert(word);
  if (words.contains("committed")) {
    mark.committed = TakeoverTerms{words.contains("force"), words.contains("without-source"),
                                   words.contains("keep-source")};
  }
  return mark;
}

Outcome save_source_mark(const StateFile& file, const SourceMark& mark) {
  if (mark.over) return file.replace(saved::kSourceMark, kSourceMarkOver);
  std::string text = mark.address + " " + std::to_string(mark.members);
  if (const std::optional<TakeoverTerms>& terms = mark.committed) {
    text += " committed";
    if (terms->force) text += " force";
    if (terms->without_source) text += " without-source";
    if (terms->keep_source) text += " keep-source";
  }
  return file.replace(saved::kSourceMark, text);
}

std::uint32_t founding_members(const Settings& settings, const StateFile& file) {
  const std::uint32_t written = settings.cluster->bootstrap_expect;
  return written == 0 && settings.source ? load_source_mark(file).members : written;
}

}  // namespace azimuth
