#!/bin/sh
# manual.sh BINARY [EMULATOR...]: prints the manual page azimuth(1).
# Commands and options come from the binary's --help.
set -eu
binary=${1:?usage: manual.sh BINARY [EMULATOR...]}
shift
emulator=$*
azimuth() { $emulator "$binary" "$@"; }
version=$(azimuth --version)

# Converts one --help text on standard input to a roff subsection. In the input, an option's description starts in
# column 31. If the option is too long for that, its description starts on the next line.
to_roff() {
  awk '
    NR == 1 { summary = $0 "."; next }
    /^  \$ / { examples = examples substr($0, 3) "\n"; next }
    /^Usage: / { print ".SS " substr($0, 8) "\n" summary "\n.PP\n.nf\n" examples ".fi"; next }
    /^  --help/ || /^[A-Za-z]+:$/ || /^$/ { next }
    /^   / { sub(/^ +/, ""); print; next }
    /^  / {
      inline = substr($0, 29, 2) == "  "
      name = inline ? substr($0, 3, 28) : substr($0, 3)
      sub(/ +$/, "", name)
      print ".TP\n.B " name
      if (inline) print substr($0, 31)
      next
    }
    { print ".PP\n" $0 }' | sed 's/\\/\\e/g; s/-/\\-/g; s/"/\\(dq/g'
}

# describe [WORD...]: prints the help of the named command and of all its subcommands.
describe() (
  help=$(azimuth "$@" --help)
  commands=$(printf '%s\n' "$help" | sed -n '/^Commands:/,/^$/s/^  \([a-z][a-z-]*\).*/\1/p')
  if [ $# -gt 0 ]; then printf '%s\n' "$help" | sed '/^Commands:/,/^$/d' | to_roff; fi
  for command in $commands; do describe "$@" "$command"; done
)

printf '.TH AZIMUTH 1 "" "%s"\n' "$version"
cat <<'TEXT'
.nh
.ad l
.SH NAME
azimuth \- proxy that makes stock Redis and Valkey highly available
.SH SYNOPSIS
.B azimuth
.IR COMMAND " [" OPTIONS ]
.br
.BR "azimuth \-\-version" " | " \-\-help
.SH DESCRIPTION
Azimuth runs beside each redis\-server, or beside an application, and clients speak plain Redis to it.
In a cluster the nodes elect a primary, fail over when it dies, and answer reads at a nearby replica.
.PP
.B azimuth run \-\-print\-defaults
explains every setting.
.SH EXAMPLES
.nf
TEXT
azimuth --help | sed -n 's/-/\\-/g; s/^  \$/$/p'
printf '.fi\n.SH COMMANDS\n'
describe
cat <<'TEXT'
.SH SIGNALS
.TP
.BR SIGTERM ", " SIGINT
Answer outstanding requests and exit. A primary switches over first. A second signal does not wait.
.TP
.B SIGHUP
Read the settings and secrets again. Changed secrets are also read without a signal. A file with a mistake is refused as a whole.
.SH EXIT STATUS
.TP
.B 0
Success.
.TP
.B 1
A fault that may pass, such as an address in use.
.TP
.B 2
A mistake in the settings or on the command line.
.SH FILES
.TP
.I /etc/azimuth/azimuth.toml
The settings of
.BR azimuth.service ,
and of a command without \-\-config or \-\-addr.
.TP
.IR /etc/azimuth/cluster.key ", " /etc/azimuth/redis.password
The secrets that
.BR init " and " join
write.
.TP
.I ~/.azimuth
Where they put all files for a user other than root.
.TP
.I /var/lib/azimuth
What a node of a cluster remembers across restarts.
.SH ENVIRONMENT
.TP
.B AZIMUTH_CONFIG
The settings file to read instead of /etc/azimuth/azimuth.toml.
.TP
.B AZIMUTH_SET
Settings that override the file's, one SECTION.KEY=VALUE a line.
.TP
.B AZIMUTH_ADMIN_PASSWORD
The admin.password of the node that a command asks.
.TP
.B AZIMUTH_TOKEN
The token for
.BR join .
.TP
.B REDISCLI_AUTH
The password of Redis.
.SH SEE ALSO
.BR redis\-server (1),
.BR redis\-cli (1),
.BR systemctl (1)
TEXT
