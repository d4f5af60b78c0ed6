#include "proxy/live/screen.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdio>
#include <ctime>
#include <initializer_list>
#include <nlohmann/json.hpp>
#include <string_view>

#include "conf/units.h"
#include "proxy/group/status/report.h"
#include "proxy/live/plain_words.h"

namespace azimuth::live {
namespace {

using nlohmann::json;

// A piece of text in one style. Each character takes one column. `style` holds the parameters of an
// SGR escape sequence.
struct Span {
  std::string text;
  std::string_view style = {};
};
using Line = std::vector<Span>;
constexpr std::string_view kBold = "1", kFaint = "2", kAlarm = "1;31", kAccent = "36";
constexpr std::string_view kCommandStyle = "1;36";

std::string_view style_of(const json& item) {
  const std::string tone = item.value("tone", "");
  return tone == "good" ? "32" : tone == "warning" ? "33" : tone == "bad" ? kAlarm : "";
}

bool continues_character(char c) { return (static_cast<unsigned char>(c) & 0xC0U) == 0x80; }

// Replaces all but printable ASCII by '?'. Other characters could move the cursor, reverse the line
// or take two columns.
std::string tamed(std::string text) {
  std::erase_if(text, continues_character);
  std::replace_if(text.begin(), text.end(), [](char c) { return c < ' ' || c > '~'; }, '?');
  return text;
}
std::string text_at(const json& item, const char* key) { return tamed(item.value(key, "")); }

std::string scaled(double value, const std::array<const char*, 4>& units) {
  size_t unit = 0;
  for (; value >= 999.5 && unit + 1 < units.size(); ++unit) value /= 1000;
  const int decimals = value < 9.95 && value != std::floor(value) ? 1 : 0;
  std::array<char, 32> text{};
  std::snprintf(text.data(), text.size(), "%.*f", decimals, value);
  return std::string(text.data()) + units[unit];
}
std::string as_count(double value) { return scaled(value, {"", "k", "M", "G"}); }
std::string as_bytes(double value) {
  return size_text(static_cast<uint64_t>(std::clamp(value, 0.0, 1e18)));
}
std::string as_time(double us) { return us > 0 ? scaled(us, {" us", " ms", " s", " ks"}) : "-"; }

std::string time_of_day(double unix_ms) {
  const auto time = static_cast<std::time_t>(std::clamp(unix_ms / 1000, 0.0, 1e11));
  std::tm local{};
  ::localtime_r(&time, &local);
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%b %d %H:%M:%S", &local)};
}

// Pads or shortens `text` to `width` columns. It cuts out the middle, because similar keys usually
// differ at their beginning or end.
std::string cell_of(std::string text, size_t width, bool numeric = false) {
  if (text.size() > width && width > 2) text.replace(width / 2 - 1, text.size() - width + 2, "..");
  return text.insert(numeric ? 0 : text.size(), width - std::min(width, text.size()), ' ');
}

// --- nodes ---------------------------------------------------------------------------------------

struct Column {
  const char* title;
  bool numeric;
  int need;  // the column's priority; a narrow screen drops low-priority columns first
};
constexpr std::array<Column, 17> kColumns = {{{"NODE", false, 15},
                                              {"SHARD", true, 14},
                                              {"ZONE", false, 9},
                                              {"ROLE", false, 13},
                                              {"STATE", false, 12},
                                              {"SLOTS", false, 11},
                                              {"FROM", false, 4},
                                              {"LAG", true, 10},
                                              {"STREAM", true, 2},
                                              {"ZSTD", true, 1},
                                              {"CLIENTS", true, 6},
                                              {"WRITES/s", true, 8},
                                              {"READS/s", true, 7},
                                              {"REPLICA", true, 3},
                                              {"P99", true, 5},
                                              {"CPU", true, 0},
                                              {"RELEASE", false, -1}}};

Line node_row(const json& card) {
  const auto figure = [&card](const char* key, auto format, const char* unit) {
    return Span{card.contains(key) ? format(card.value(key, 0.0)) + unit : ""};
  };
  const std::string role = role_in_plain_words(text_at(card, "role"));
  Line row = {{text_at(card, "id"), kBold},
              figure("shard", as_count, ""),
              {text_at(card, "zone")},
              {role, role == to_string(NodeRole::kPrimary) ? kAccent : ""},
              {text_at(card, "state"), style_of(card)},
              {text_at(card, "slots")},
              {text_at(card, "source")},
              figure("lag_bytes", as_bytes, ""),
              card.contains("load") ? figure("stream_bytes_per_s", as_bytes, "/s") : Span{},
              figure("compression", as_count, "x")};
  if (card.contains("load")) {
    const auto load = [&card](const char* key) { return card.at("load").value(key, 0.0); };
    const double at_replicas = load("reads_local") + load("reads_remote");
    const double reads = at_replicas + load("reads_primary");
    row.insert(row.end(),
               {{as_count(load("clients"))},
                {as_count(load("writes"))},
                {as_count(reads)},
                {reads > 0 ? as_count(std::round(100 * at_replicas / reads)) + "%" : "-"},
                {as_time(std::max(load("read_p99_us"), load("write_p99_us")))},
                figure("cpu_percent", as_count, "%")});
  }
  row.resize(kColumns.size());
  row.back() = {text_at(card, "release")};
  return row;
}

void add_nodes(std::vector<Line>& lines, const json& cards, size_t columns) {
  std::vector<Line> rows(1);
  for (const Column& column : kColumns) rows[0].push_back({column.title, kFaint});
  std::array<size_t, kColumns.size()> widths{};  // 0: the column is empty
  for (const json& card : cards) {
    rows.push_back(node_row(card));
    for (size_t i = 0; i < widths.size(); ++i) {
      const size_t width = rows.back()[i].text.size();
      if (width > 0) widths[i] = std::max({widths[i], width, rows[0][i].text.size()});
    }
  }
  for (size_t i = 0; i < widths.size(); ++i) {
    size_t taken = 0;  // the width used by columns of higher priority
    for (size_t j = 0; j < widths.size(); ++j) {
      if (kColumns[j].need > kColumns[i].need && widths[j] > 0) taken += widths[j] + 2;
    }
    const bool shown = i == 0 || (widths[i] > 0 && taken + widths[i] <= columns);
    for (Line& row : rows) {
      std::string& cell = row[i].text;
      cell = shown ? (i == 0 ? "" : "  ") + cell_of(cell, widths[i], kColumns[i].numeric) : "";
    }
  }
  lines.insert(lines.end(), rows.begin(), rows.end());
  for (const json& card : cards) {
    const std::string note = text_at(card, "note");
    if (!note.empty()) lines.push_back({{text_at(card, "id") + ": " + note, kFaint}});
  }
}

void add_regions(std::vector<Line>& lines, const json& regions) {
  if (regions.empty()) return;
  size_t width = 6;
  for (const json& region : regions) width = std::max(width, text_at(region, "name").size());
  lines.emplace_back();
  lines.push_back({{cell_of("REGION", width) + "  ROUND TRIP       LAG", kFaint}});
  for (const json& region : regions) {
    const auto time = [&region](const char* key) { return as_time(region.value(key, 0.0) * 1000); };
    const std::string trip = region.value("here", false) ? "here" : time("round_trip_ms");
    lines.push_back({{cell_of(text_at(region, "name"), width), kBold},
                     {cell_of(trip, 12, true) + cell_of(time("lag_ms"), 10, true)}});
  }
}

void add_usage(std::vector<Line>& lines, const json& cards) {
  size_t width = 0;
  for (const json& card : cards) {
    if (card.contains("redis")) width = std::max({width, text_at(card, "id").size(), size_t{5}});
  }
  if (width == 0) return;
  const auto row = [](const std::array<std::string, 4>& figures) {
    std::string text;
    for (const std::string& each : figures) text += cell_of(each, 10, true);
    return text;
  };
  lines.emplace_back();
  lines.push_back(
      {{cell_of("REDIS", width) + row({"MEMORY", "LIMIT", "KEYS", "EVICTED"}), kFaint}});
  for (const json& card : cards) {
    if (!card.contains("redis")) continue;
    const auto figure = [&card](const char* key) { return card.at("redis").value(key, 0.0); };
    const double limit = figure("memory_bytes_max");
    lines.push_back({{cell_of(text_at(card, "id"), width), kBold},
                     {row({as_bytes(figure("memory_bytes")), limit > 0 ? as_bytes(limit) : "none",
                           as_count(figure("keys")), as_count(figure("evicted_keys"))})}});
  }
}

// --- rankings ------------------------------------------------------------------------------------

struct Ranking {
  const char* list;
  const char* title;
  bool with_node;
};

// Formats one row of a ranking, such as a hot key, in `width` columns. If the row is too long, the
// name of the ranked item is shortened last.
Line rank_row(const json& rank, bool with_node, size_t width) {
  std::string figure = cell_of(as_count(rank.value("rate", 0.0)), 5, true);
  if (rank.contains("bytes")) figure = cell_of(as_bytes(rank.value("bytes", 0.0)), 9, true);
  const size_t room = width - figure.size();
  std::string name = text_at(rank, "name"), aside;
  name = cell_of(name, std::min(name.size(), room));
  const std::string detail = text_at(rank, "detail");
  const std::string node = with_node ? " @" + text_at(rank, "node") : "";
  if (!detail.empty()) aside = (name.empty() ? "" : " ") + detail;
  const size_t left = room - name.size();
  constexpr size_t kDetailColumnsLeast = 6;
  const size_t for_detail = left - std::min(left, node.size());
  if (aside.size() > for_detail)
    aside = for_detail < kDetailColumnsLeast ? "" : cell_of(aside, for_detail);
  if (node.size() <= left) aside += node;
  return {{name}, {cell_of(aside, left), kFaint}, {figure, kBold}};
}

// Appends the rankings in `band` side by side, with at most `rows` rows each.
void add_band(std::vector<Line>& lines, const json& now, std::initializer_list<Ranking> band,
              size_t columns, size_t rows) {
  constexpr size_t kGap = 2;
  const size_t width = (std::clamp<size_t>(columns, 60, 160) + kGap) / band.size() - kGap;
  size_t filled_rows = 0;
  for (const Ranking& each : band) {
    filled_rows = std::max(filled_rows, std::min(now.at("rankings").at(each.list).size(), rows));
  }
  if (filled_rows == 0) return;
  const size_t top = lines.size() + 1;
  lines.resize(top + 1 + filled_rows);
  for (const Ranking& each : band) {
    const json& ranks = now.at("rankings").at(each.list);
    const std::string unit = std::string_view(each.list) == "replies" ? "LARGEST" : "REQ/s";
    lines[top].push_back({cell_of(each.title, width - unit.size()) + unit + "  ", kFaint});
    for (size_t i = 0; i < filled_rows; ++i) {
      Line row = {{std::string(width, ' ')}};
      if (i < ranks.size())
        row = rank_row(ranks[i], each.with_node && now.contains("epoch"), width);
      row.push_back({std::string(kGap, ' ')});
      lines[top + 1 + i].insert(lines[top + 1 + i].end(), row.begin(), row.end());
    }
  }
}

void add_rankings(std::vector<Line>& lines, const json& now, const Screen& screen) {
  if (!now.contains("rankings")) return;  // an older release sends no rankings
  const size_t rows = screen.rows < 36 ? 2 : screen.rows < 50 ? 3 : 5;
  add_band(lines, now, {{"clients", "CLIENTS", true}, {"keys", "HOT KEYS", true}}, screen.columns,
           std::max<size_t>(rows, 3));
  add_band(lines, now,
           {{"hosts", "HOSTS", true}, {"users", "USERS", false}, {"commands", "COMMANDS", false}},
           screen.columns, rows);
  add_band(lines, now, {{"replies", "LARGE REPLIES", true}}, screen.columns, rows);
  for (const json& note : now.at("ranking_notes"))
    lines.push_back({{tamed(note.get<std::string>()), kFaint}});
}

// --- charts --------------------------------------------------------------------------------------

struct Chart {
  const char* title;
  const char* figure;
  std::string (*format)(double);
  bool always;  // if false, the chart is hidden while all its values are 0
};
constexpr Chart kCharts[] = {
    {"writes/s", "writes", as_count, true},
    {"reads/s local", "reads_local", as_count, false},
    {"reads/s remote", "reads_remote", as_count, false},
    {"reads/s primary", "reads_primary", as_count, true},
    {"p99 of writes", "write_p99_us", as_time, true},
    {"p99 of reads", "read_p99_us", as_time, false},
    {"lag", "lag_bytes", as_bytes, false},
    {"errors/s", "errors", as_count, true},
    {"Redis errors/s", "redis_errors", as_count, false},
};
constexpr size_t kLabelColumns = 25, kPeakColumns = 16;

const char* bar_for(double value, double peak, bool unicode) {
  constexpr std::array kBlocks = {"▁", "▂", "▃", "▄", "▅", "▆", "▇"};
  constexpr std::array kAscii = {"_", ".", ":", "-", "=", "*", "#"};
  if (value < 0) return " ";
  const auto height = static_cast<size_t>(peak > 0 ? std::ceil(value / peak * 6) : 0);
  return unicode ? kBlocks[height] : kAscii[height];
}

void add_charts(std::vector<Line>& lines, const json& total, const json& history,
                const Screen& screen) {
  const size_t around = kLabelColumns + 2 + kPeakColumns;
  const size_t width = std::clamp<size_t>(screen.columns, around + 12, around + 120) - around;
  const size_t per_bar = std::max<size_t>((history.at("writes").size() + width - 1) / width, 1);
  const double minutes = static_cast<double>(width * per_bar) * history.value("step", 0.0) / 60'000;
  lines.push_back({{"LAST " + as_count(std::round(minutes)) + " MINUTES", kFaint}});
  for (const Chart& chart : kCharts) {
    const json& values = history.at(chart.figure);
    std::vector<double> bars(width, -1);
    for (size_t age = 0; age < std::min(values.size(), width * per_bar); ++age) {
      const json& value = values.at(values.size() - 1 - age);
      double& bar = bars[width - 1 - age / per_bar];
      if (value.is_number()) bar = std::max(bar, value.get<double>());
    }
    const double present = total.value(chart.figure, 0.0);
    const double peak = std::max(*std::max_element(bars.begin(), bars.end()), present);
    if (!chart.always && peak <= 0) continue;
    std::string label = chart.title, drawn = "  ";
    const std::string value = chart.format(present);
    label.resize(kLabelColumns - std::min(value.size(), kLabelColumns), ' ');
    for (const double bar : bars) drawn += bar_for(bar, peak, screen.unicode);
    lines.push_back(
        {{label}, {value, kBold}, {drawn, kAccent}, {"  peak " + chart.format(peak), kFaint}});
  }
}

// --- the frame -----------------------------------------------------------------------------------

// Splits `span` so that commands, which stand between backticks, are highlighted instead.
Line with_commands(Span span, const Screen& screen) {
  if (!screen.color || std::ranges::count(span.text, '`') % 2 != 0) return {std::move(span)};
  Line line = {{"", span.style}};
  for (const char c : span.text) {
    if (c == '`') {
      line.push_back({"", line.size() % 2 == 1 ? kCommandStyle : span.style});
    } else {
      line.back().text += c;
    }
  }
  return line;
}

// Returns where to end a line of at most `room` columns: at a space, and if possible outside a
// command, so that the command can be copied.
size_t end_of_line(std::string_view text, size_t room) {
  if (text.size() <= room) return room;
  const std::string_view line = text.substr(0, std::min(text.rfind(' ', room), room));
  if (std::ranges::count(line, '`') % 2 == 0) return line.size();
  return std::min(line.rfind(" `"), line.size());
}

// Wraps `span`, so that advice is not cut off at the screen's edge.
void add_wrapped(std::vector<Line>& lines, Span span, const std::string& indent,
                 const Screen& screen) {
  const size_t room = std::max<size_t>(screen.columns, 20) - indent.size();
  while (!span.text.empty()) {
    const size_t end = end_of_line(span.text, room);
    lines.push_back(with_commands({indent + span.text.substr(0, end), span.style}, screen));
    span.text.erase(0, span.text.find_first_not_of(' ', end));
  }
}

// `shift_ms` turns the node's times into this machine's.
void add_last_change(std::vector<Line>& lines, const json& now, double shift_ms,
                     const Screen& screen) {
  const json change = now.value("last_change", json::object());
  std::string text = change.empty() ? "the last change of primary"
                                    : time_of_day(change.value("at", 0.0) + shift_ms) + ": " +
                                          text_at(change, "title");
  if (now.contains("pause_ms")) {
    const double ms = std::clamp(now.value("pause_ms", 0.0), 1.0, 1e15);
    text += change.empty() ? " paused writes for " : "; writes paused for ";
    text +=
        (ms < 120'000 ? as_time(ms * 1000) : std::to_string(std::llround(ms / 60'000)) + " min");
  } else if (change.empty()) {
    return;
  }
  add_wrapped(lines, {text, kFaint}, "  ", screen);
  add_wrapped(lines, {text_at(change, "outcome"), style_of(change)}, "  ", screen);
}

void add_setup(std::vector<Line>& lines, const json& facts, const Screen& screen) {
  std::string text;
  for (const json& each : facts)
    text +=
        (text.empty() ? "" : " ") + text_at(each, "label") + ": " + text_at(each, "value") + ".";
  add_wrapped(lines, {text, kFaint}, "  ", screen);
}

std::vector<Line> lay_out(const Snapshot& snapshot, const Screen& screen,
                          const std::string& alert) {
  const json now = json::parse(snapshot.now);
  const auto taken = static_cast<double>(snapshot.taken_unix_ms);
  const std::string context = "  seen from " + text_at(now, "node") + ", " + time_of_day(taken);
  std::vector<Line> lines;
  if (!alert.empty()) lines.push_back({{tamed(alert), kAlarm}});
  lines.push_back({{"azimuth " + text_at(now, "name"), kBold}, {context, kFaint}});
  const std::string service = now.contains("service") ? text_at(now, "service") + ". " : "";
  add_wrapped(lines, {service + text_at(now, "headline"), style_of(now)}, "", screen);
  for (const json& note : now.at("notes"))
    add_wrapped(lines, {tamed(note.get<std::string>())}, "  ", screen);
  add_last_change(lines, now, taken - now.value("now", 0.0), screen);
  add_setup(lines, now.value("setup", json::array()), screen);
  const json history = json::parse(snapshot.history);
  lines.emplace_back();
  add_nodes(lines, now.at("cards"), screen.columns);
  add_regions(lines, now.value("regions", json::array()));
  add_rankings(lines, now, screen);
  add_usage(lines, now.at("cards"));
  // If the screen has few rows, drop the blank lines and shorten or omit the charts, so that the
  // latest events still fit.
  constexpr size_t kEventRows = 4, kChartRowsLeast = 3;
  if (lines.size() + kEventRows > screen.rows)
    std::erase_if(lines, [](const Line& each) { return each.empty(); });
  if (const size_t taken = lines.size() + kEventRows; taken + kChartRowsLeast <= screen.rows) {
    lines.emplace_back();
    add_charts(lines, now.at("total"), history, screen);
    lines.resize(std::min(lines.size(), screen.rows - kEventRows));
  }
  lines.emplace_back();
  lines.push_back({{"EVENTS", kFaint}});
  // Without this limit, events would scroll the tables away when the screen's height is unknown.
  constexpr size_t kEventRowsMax = 20;
  const size_t rows_max = lines.size() + kEventRowsMax;
  for (const json& each : json::parse(snapshot.events)) {
    if (lines.size() == rows_max) break;
    lines.push_back({{time_of_day(taken + each.value("at", 0.0) - now.value("now", 0.0)), kFaint},
                     {"  " + text_at(each, "title"), style_of(each)},
                     {"  " + text_at(each, "detail"), kFaint}});
  }
  return lines;
}

std::string fitted(const Line& line, const Screen& screen) {
  std::string text;
  size_t used = 0;
  for (const Span& span : line) {
    const bool styled = screen.color && !span.style.empty();
    if (styled) text.append("\033[").append(span.style).append("m");
    for (const char c : span.text) {
      if (!continues_character(c)) ++used;
      if (used <= screen.columns) text += c;
    }
    if (styled) text += "\033[m";
  }
  return text.erase(text.find_last_not_of(' ') + 1);
}

}  // namespace

std::optional<std::vector<std::string>> draw(const Snapshot& snapshot, const Screen& screen,
                                             const std::string& alert) {
  try {
    std::vector<std::string> frame;
    for (const Line& line : lay_out(snapshot, screen, alert)) {
      if (frame.size() < screen.rows) frame.push_back(fitted(line, screen));
    }
    return frame;
  } catch (const json::exception&) {
    return std::nullopt;
  }
}

}  // namespace azimuth::live
