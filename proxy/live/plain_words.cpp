#include "proxy/live/plain_words.h"

#include <utility>

namespace azimuth::live {
namespace {

// Each phrase has several words, so that it cannot match the name of a node or a file.
constexpr std::pair<std::string_view, std::string_view> kPlainPhrases[] = {
    {"has not renewed its lease", "stopped answering"},
    {"the lease of ", "the term of "},
    {"a lease that this node may have granted before runs out first",
     "waiting a moment, in case another member is still the primary"},
    {"a later epoch", "a later election"},
    {" of epoch ", " of election "},
    {" in epoch ", " in election "},
    {"claim epoch ", "claim to have won election "},
    {"promised epoch ", "voted in election "},
    {"the lineage ", "the replication ID "},
    {"link_lost and upstream_lost in the log say", "the log says"},
};

}  // namespace

std::string in_plain_words(std::string text) {
  for (const auto& [phrase, plain] : kPlainPhrases) {
    for (size_t at = 0; (at = text.find(phrase, at)) != std::string::npos; at += plain.size())
      text.replace(at, phrase.size(), plain);
  }
  return text;
}

std::string role_in_plain_words(std::string_view role) {
  return std::string(role == "sidecar" ? "client node" : role);
}

}  // namespace azimuth::live
