# Reads ctest's LastTest.log, and prints details that ctest hides when an entry passes: the tests that passed only when
# the harness retried them, and the skipped tests, grouped by reason. It also writes each entry's processor time to the
# file `cpu_file`, and prints the ten highest times.
function skipped(what, why) {
  if (!(why in names)) reasons[++reason_count] = why
  names[why] = names[why] "\n     " what
}

/^[0-9]+\/[0-9]+ Test: / { entry = $3 }
/^skipped: / { skipped(entry, substr($0, length("skipped: ") + 1)) }
/^skip +[^ ]+: / { skipped(entry " " substr($2, 1, length($2) - 1), substr($0, index($0, ": ") + 2)) }
/^ok .* at the second try: / { print "== passed at the second try: " entry " " $2 substr($0, index($0, ": ")) }
/^cpu: .* user, .* system$/ {
  printf "%6.0f s  %s\n", $2 + $4, entry | ("sort -rn >" cpu_file)
  cpu_seconds += $2 + $4
}

END {
  for (i = 1; i <= reason_count; i++) print "== skipped: " reasons[i] names[reasons[i]]
  if (!reason_count) print "== nothing was skipped"
  close("sort -rn >" cpu_file)
  printf "== %.0f s of processor time; %s has each entry's, and these took the most:\n", cpu_seconds, cpu_file
  # Print nothing if no entry ran (cpu_seconds is 0), because cpu_file is then left over from an earlier run.
  for (i = 1; cpu_seconds && i <= 10 && (getline line <cpu_file) > 0; i++) print line
}
