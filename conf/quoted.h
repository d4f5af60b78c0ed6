// Text as a TOML string, for messages, the sample file and the diff: printable whatever is in it.
// Also text as one word of a shell command. Pure.
#pragma once

#include <cstddef>
#include <limits>
#include <string>
#include <string_view>

namespace azimuth {

// In double quotes, with quotes, backslashes and whatever a terminal would obey or not show escaped
// (control characters, blanks of odd widths, marks of writing direction); clipped with "..." after
// `bytes_max` bytes of the text.
std::string quoted(std::string_view text,
                   std::size_t bytes_max = std::numeric_limits<std::size_t>::max());

// What an error message shows of a text that somebody else wrote.
inline constexpr std::size_t kQuotedInErrorBytesMax = 100;
std::string quoted_in_error(std::string_view text);

// The same, but as it is where nothing in it has to be escaped or clipped: for what people look for
// as they typed it, such as a file's name.
std::string printable(std::string_view text,
                      std::size_t bytes_max = std::numeric_limits<std::size_t>::max());

// Returns `text` as one word of a shell command that a person may paste. A plain word stays as it
// is, and any other gets single quotes. If it has characters that quoted() escapes as invisible,
// the word has the form $'...', with their bytes in octal.
std::string shell_word(std::string_view text);

}  // namespace azimuth
