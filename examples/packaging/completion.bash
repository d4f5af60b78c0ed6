# Bash completion for azimuth. Commands and options come from the binary's --help.

_azimuth() {
  local program=${1/#\~/$HOME} current=$2 previous=$3 command=() help word words
  local subcommands='/^Commands:/,/^$/s/^  \([a-z][a-z-]*\).*/\1/p'
  COMPREPLY=()
  help=$("$program" --help 2>/dev/null) || return
  for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    [[ $word != help ]] || continue
    sed -n "$subcommands" <<<"$help" | grep -qxF -- "$word" || break
    command+=("$word")
    help=$("$program" "${command[@]}" --help 2>/dev/null) || return
  done

  # Bash splits --option=value into three words.
  [[ $previous != = ]] || previous=${COMP_WORDS[COMP_CWORD - 2]}
  if [[ $previous == -* && $help =~ (\ \ |,\ )"$previous"(,\ -[a-z-]+)*\ ([A-Z][A-Z.]*) ]]; then
    case ${BASH_REMATCH[3]} in
      FILE) compopt -o default ;;
      DIR) compopt -o dirnames ;;
    esac
    return
  fi

  if [[ $current != -* && $help =~ Arguments:[[:space:]]+FILE ]]; then
    compopt -o default
    return
  fi

  words=$(sed -n "$subcommands" <<<"$help")
  [[ -n $words && $current != -* ]] || words=$(sed -nE 's/^  (--[a-z0-9-]+).*/\1/p' <<<"$help")
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current")
}

complete -F _azimuth azimuth
